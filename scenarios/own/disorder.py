"""Examples of a user-defined attack, fault and invariant, used by `disorder.yaml`."""

from sim.attacks.base import Delayed, ValidatorAttack, message_of
from sim.faults.base import ValidatorFault
from sim.protocol.baselines.simplex import Finalize
from sim.protocol.invariant import Invariant


class LateFinalize(ValidatorAttack):
    """Delay Simplex's finalize messages by `amount`, and send all other messages on time."""

    amount_ns: int

    def change(self, me, effect, now_ns):
        late = isinstance(message_of(effect), Finalize)
        yield Delayed(effect, self.amount_ns) if late else effect


class Brownout(ValidatorFault):
    """Slow down a validator's CPU and its links by the factor `times`."""

    times: int = 10

    def switch_node(self, system, node, *, on):
        system.slow(node, 1_000_000 * self.times, on=on)
        system.throttle(node, 1_000_000 // self.times, on=on)


class FewViewsLost(Invariant):
    """At most `most` views pass without a block between two consecutive committed blocks."""

    most: int = 2

    def start(self):
        self.last = {}

    def committed(self, node, now_ns, block):
        lost = block.view - self.last.get(node, 0) - 1
        self.last[node] = block.view
        return f"{lost} views were lost before view {block.view}" if lost > self.most else None
