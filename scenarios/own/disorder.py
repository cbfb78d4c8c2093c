"""An attack, a fault and an invariant of one's own."""

from sim.attacks.base import Delayed, ValidatorAttack, message_of
from sim.faults.base import ValidatorFault
from sim.protocol.baselines.simplex import Finalize
from sim.protocol.invariant import Invariant


class LateFinalize(ValidatorAttack):
    """Hold back finalize messages, and nothing else."""

    amount_ns: int

    def change(self, me, effect, now_ns):
        late = isinstance(message_of(effect), Finalize)
        yield Delayed(effect, self.amount_ns) if late else effect


class Brownout(ValidatorFault):
    """Computer and links are both slower."""

    times: int = 10

    def switch_node(self, system, node, *, on):
        system.slow(node, 1_000_000 * self.times, on=on)
        system.throttle(node, 1_000_000 // self.times, on=on)


class FewViewsLost(Invariant):
    """Between two final blocks only so many views go by."""

    most: int = 2

    def start(self):
        self.last = {}

    def committed(self, node, now_ns, block):
        lost = block.view - self.last.get(node, 0) - 1
        self.last[node] = block.view
        return f"{lost} views were lost before view {block.view}" if lost > self.most else None
