"""Draw a schedule of the consensus core, play it, and shrink one that breaks an invariant.

A schedule is a function of (seed, number): a small network, who of it is hostile or down for good,
and a list of steps. `run` plays it, heals the network and waits for a commit; `shrink` drops steps
while a schedule still fails. The same number fails again, alone or among others.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from random import Random
from typing import Any, NamedTuple

from sim.protocol.adaptive_quorum import QuorumParameters, quorum_weight
from sim.protocol.events import OperationSubmitted
from sim.protocol.ledger import GenesisAccount, Ledger, LedgerParameters
from sim.protocol.pacemaker import ConsensusParameters
from sim.protocol.stake_manager import StakeParameters
from sim.protocol.state_sync.messages import StateSyncParameters
from sim.protocol.types import Operation
from tests.protocol.healing import healing_ns
from tests.protocol.schedule_hostile import Forger
from tests.protocol.schedule_watch import Watch, check_cores
from tests.protocol.schedule_world import MS, Broken, UnderWay, World

BOUND_NS = 300_000 * MS
"""Simulated time in which a healed network has to commit."""
HOPELESS_NS = 10_000 * MS
"""As much of it as is played where too many are down or hostile to commit anything."""
FORGED_EVERY_NS = 500 * MS
"""How often the hostile go on in a healed network."""
STAKE = 1_000


class Step(NamedTuple):
    """One thing that happens. `a` and `b` choose among what is there when it does."""

    what: str
    a: int
    b: int


class Terms(NamedTuple):
    """What the ledger's rules are."""

    epoch_blocks: int
    level: int
    adaptive: bool
    """Whether the quorum's level may move, where that leaves a quorum up."""
    strict: bool
    """Whether who misses half of the votes is jailed."""
    leader_window: int = 0
    max_seats: int | None = None
    max_join_ppm: int | None = None
    seed_by_vrf: bool = False


@dataclass(frozen=True, kw_only=True)
class Setup:
    """The network of a schedule. Validators are numbers below `count`."""

    count: int
    stakes: tuple[int, ...]
    terms: Terms
    leader: str
    interval_ms: int
    """Least time between blocks."""
    sync_blocks: int
    """Blocks in one answer to who asks for some."""
    store_blocks: int = 1_024
    """Final blocks that validators keep. With few, one that lags needs a snapshot."""
    heavy: bool = False
    """Whether the hostile also send large, nested and expensive messages."""
    bursts: bool = False
    """Whether a flood reaches everybody at once. In the queue, most of it is lost or comes late."""
    own_ledgers: bool
    """Whether each validator computes the ledger by itself, which takes longer."""
    payload: bool
    hostile: tuple[int, ...]
    dead: tuple[int, ...]
    """Honest ones that are down for good once the network heals."""
    absent: bool
    """Whether those are down from the beginning."""
    twins: bool
    """Whether each hostile one runs twice, with one key: apart when the network is split."""
    ignored: tuple[int, ...]
    """By hostile validator: a bitmap of whom its core never writes to."""
    restless: bool
    """Whether the hostile go on after the network has healed."""
    silent: bool
    """Whether they send nothing of what an honest one would from then on."""
    rebooted: int
    """A bitmap of the honest that restart at that moment."""
    live: bool
    """Whether a quorum is up without the hostile and the dead."""
    key: int


class Schedule(NamedTuple):
    setup: Setup
    steps: tuple[Step, ...]


class Outcome(NamedTuple):
    broken: Broken | None
    seen: Counter[Any]


# What happens in a schedule


KINDS: dict[str, tuple[int, int, int, int]] = {
    "flow": (60, 8, 0, 8),
    "split": (2, 1, 1, 1),
    "run": (10, 25, 10, 20),
    "one": (4, 20, 30, 20),
    "stray": (0, 2, 2, 0),
    "lose": (1, 4, 8, 6),
    "twice": (1, 4, 4, 0),
    "timer": (2, 6, 6, 20),
    "timers": (0, 4, 2, 10),
    "late timer": (1, 1, 1, 1),
    "crash": (1, 3, 3, 2),
    "cut short": (1, 2, 2, 2),
    "restart": (3, 5, 5, 8),
    "submit": (2, 1, 1, 0),
    "forge": (12, 14, 14, 4),
}
"""How often each step happens, in four moods: orderly, mixed, disorderly, impatient."""
_MOODS = [[row[i] for row in KINDS.values()] for i in (0, 0, 0, 1, 2, 3)]


@lru_cache(maxsize=4096)
def _genesis(
    stakes: tuple[int, ...], terms: Terms, leader: str = "weighted"
) -> tuple[LedgerParameters, tuple[GenesisAccount, ...], tuple[int, ...]]:
    """Return the ledger's rules and accounts, and the weights that they give."""
    quorum = QuorumParameters(
        adaptive=terms.adaptive, initial_level=terms.level, liveness_guard=True
    )
    rules = LedgerParameters(
        stake=StakeParameters(min_stake=STAKE, min_signed_ppm=500_000 * terms.strict),
        epoch_blocks=terms.epoch_blocks,
        late_blocks=min(2, terms.epoch_blocks - 2),
        quorum=quorum,
        leader=leader,
        leader_window=terms.leader_window,
        seed_by_vrf=terms.seed_by_vrf,
        max_seats=terms.max_seats,
        max_join_ppm=terms.max_join_ppm,
    )
    accounts = tuple(GenesisAccount(stake=stake, free=STAKE * 10) for stake in stakes)
    ledger = Ledger(rules, accounts)
    epoch = ledger.next_epoch(ledger.genesis_block).parameters
    return rules, accounts, epoch.weights.weights


def draw(seed: int, number: int) -> Schedule:
    """Return schedule `number` of a seed."""
    rng = Random(f"{seed} {number}")
    count = rng.choice((4, 4, 4, 5, 5, 6, 7, 7, 8, 9, 10))
    even = rng.random() < 0.5
    stakes = [STAKE * 10 if even else STAKE * rng.randint(5, 20) for _ in range(count)]
    if count > 5 and rng.random() < 0.2:
        stakes[rng.randrange(count)] = 0  # may register, then the next epoch has a new member
    terms = Terms(
        epoch_blocks=rng.choice((3, 4, 5, 6, 1_000)),
        level=rng.choice((0, 0, 0, 1, 2)),
        adaptive=rng.random() < 0.15,
        strict=rng.random() < 0.15,
        # The periods have no common factor, so every combination of options occurs.
        leader_window=(1, 3)[number // 3 % 2] if number % 3 == 1 else 0,
        max_seats=max(4, count - 1) if number % 5 == 2 else None,
        max_join_ppm=50_000 if number % 7 == 3 else None,
        seed_by_vrf=number % 3 == 1 and number % 11 < 5,
    )
    _, _, weights = _genesis(tuple(stakes), terms)
    hostile, dead, live = _choose_bad(rng, weights, quorum_weight(sum(weights), terms.level))
    setup = Setup(
        count=count,
        stakes=tuple(stakes),
        terms=terms,
        leader=rng.choice(("weighted", "reshuffled")),
        interval_ms=rng.choice((0, 0, 0, 40)),
        sync_blocks=rng.choice((16, 16, 2)),
        store_blocks=6 if number % 4 == 3 else 1_024,
        heavy=number % 11 in (0, 3, 6, 9),
        bursts=seed % 3 == 0,
        own_ledgers=rng.random() < 0.15,
        payload=rng.random() < 0.3,
        hostile=hostile,
        dead=dead,
        absent=rng.random() < 0.4,
        twins=rng.random() < 0.3,
        ignored=tuple(
            rng.choice((0, 0, (1 << count) - 1, rng.getrandbits(count))) for _ in hostile
        ),
        restless=rng.random() < 0.3,
        silent=rng.random() < 0.6,
        rebooted=rng.choice((0, (1 << count) - 1, rng.getrandbits(count))),
        live=live,
        key=rng.getrandbits(32),
    )
    names, kinds = tuple(KINDS), list[str]()
    for _ in range(rng.randint(4, 7)):
        kinds += rng.choices(names, rng.choice(_MOODS), k=rng.randint(13, 18))
    steps = tuple(Step(k, rng.getrandbits(30), rng.getrandbits(30)) for k in kinds)
    return Schedule(setup, steps)


def _choose_bad(
    rng: Random, weights: Sequence[int], quorum: int
) -> tuple[tuple[int, ...], tuple[int, ...], bool]:
    """Return who is hostile, most often below a third, who stays down, and whether that leaves a
    quorum up."""
    total = sum(weights)
    spare = total - quorum
    order = rng.sample(range(len(weights)), len(weights))
    hostile: list[int] = []
    dead: list[int] = []
    wanted = rng.choice((0, 1, 2, 9, 9))
    most = total // 3 if rng.random() < 0.3 else min(spare, total // 3)
    if rng.random() < 0.08:
        wanted, most = 9, total * 2 // 3  # the chain may fork: then the guilty are convicted
    bad = 0
    for who in order:
        if len(hostile) < wanted and (bad + weights[who]) < most:
            hostile.append(who)
            bad += weights[who]
    for who in order:
        if who not in hostile and bad + weights[who] <= spare and rng.random() < 0.7:
            dead.append(who)
            bad += weights[who]
    return tuple(sorted(hostile)), tuple(sorted(dead)), bad <= spare


# Playing one


class Player:
    """Carries out the steps of one schedule."""

    def __init__(self, setup: Setup, world: type[World] = World) -> None:
        self.setup = setup
        rules, accounts, _ = _genesis(setup.stakes, setup.terms, setup.leader)
        parameters = _parameters(
            setup.leader, setup.interval_ms, setup.sync_blocks, setup.store_blocks
        )
        if setup.own_ledgers:
            ledgers = [Ledger(rules, accounts) for _ in range(setup.count)]
        else:
            ledgers = [Ledger(rules, accounts)] * setup.count
        self._side = -1
        self._held: list[UnderWay] = []
        """Messages from one side of a split to the other."""
        self.watch = Watch(setup.count, frozenset(setup.hostile))
        self.world = world(
            setup.count,
            parameters,
            ledgers,
            self.watch,
            hostile=setup.hostile,
            twins=setup.hostile if setup.twins else (),
            ignored=dict(zip(setup.hostile, setup.ignored, strict=True)),
            payload=setup.payload,
        )

    def play(self, step: Step) -> None:
        world, (what, a, b) = self.world, step
        world.detour = b & 7 == 0
        under_way = world.under_way
        if what == "flow":
            self._flow(1 + a % 30)
        elif what == "split":
            self._split(a if b & 3 else -1)
        elif what == "run":
            self._run(1 + a % 24, b)
        elif what == "timer":
            self._expire(a % len(world.machines), b)
        elif what == "timers":
            for node in world.machines:
                if b >> node & 3 and world.up[node] and "view" in world.timers[node]:
                    world.expire(node, "view")
        elif what == "late timer":
            world.expire_replaced(a % world.count)
        elif what == "submit":
            self._submit(world.honest[a % len(world.honest)], b)
        elif what == "restart":
            self._restart(a, b)
        elif what == "forge":
            self._forge(a, b)
        elif what == "crash":
            node = a % world.count
            if world.up[node] and node not in world.hostile:
                world.crash(node)
        elif under_way:
            at = a % len(under_way)
            if what == "one":
                world.deliver(under_way.pop(at))
            elif what == "stray":
                item = under_way[at]
                if item.life < 0:
                    world.deliver(item._replace(to=b % world.count))
            elif what == "twice":
                world.deliver(under_way[at])
            elif what == "cut short":
                world.deliver(under_way.pop(at), only=b % 4)
            elif what == "lose":
                kept = [item for item in under_way[at : at + 1 + b % 12] if item.life >= 0]
                under_way[at : at + 1 + b % 12] = kept

    def _split(self, side: int) -> None:
        """Part the network in two until the next split, and twins from each other; -1 joins it."""
        world = self.world
        if side != -1:
            for twin in world.machines[world.count :]:
                other = ~side >> world.who[twin] & 1
                side = side & ~(1 << twin) | other << twin
        self._side = side
        world.under_way[:0] = self._held
        self._held.clear()

    def _flow(self, count: int) -> None:
        """Deliver in order within each side; where nothing is left to do, time passes."""
        world, side = self.world, self._side
        under_way = world.under_way
        while count:
            if not under_way:
                world.pass_time()
                count -= 1
                continue
            item = under_way.pop(0)
            if item.life < 0 and (side >> item.to ^ side >> item.origin) & 1:
                self._held.append(item)
                continue
            world.deliver(item)
            count -= 1

    def _run(self, count: int, group: int) -> None:
        """Deliver in order, most often among a part of the validators only."""
        world = self.world
        if group >> 20 & 1:
            group = -1
        at = 0
        under_way = world.under_way
        while count and at < len(under_way):
            item: UnderWay = under_way[at]
            inside = item.life >= 0 or group >> item.origin & 1
            if inside and group >> item.to & 1:
                del under_way[at]
                world.deliver(item)
                count -= 1
            else:
                at += 1

    def _expire(self, node: int, choice: int) -> None:
        armed = self.world.timers[node]
        if armed and self.world.up[node]:
            self.world.expire(node, list(armed)[choice % len(armed)])

    def _restart(self, a: int, b: int) -> None:
        """Bring back one that is down, most often; else one that is up loses its memory."""
        world = self.world
        gone = self.setup.dead if self.setup.absent else ()
        down = [i for i in range(world.count) if not world.up[i] and i not in gone]
        if down and b & 3:
            world.restart(down[a % len(down)])
        elif a % world.count not in (*world.hostile, *gone):
            world.restart(a % world.count)

    def _submit(self, node: int, choice: int) -> None:
        """Submit an operation by which an honest validator joins, leaves or changes its stake."""
        world = self.world
        if not world.up[node]:
            return
        core = world.cores[node]
        books = core.ledger.state(core.chain.tree.final.id).books
        bonded = books.stake.bonded[node]
        kind = ("unbond", "top_up")[choice & 1] if bonded else "register"
        amount = bonded if kind == "unbond" and choice & 2 else STAKE * 2
        operation = Operation(kind, node, amount, books.nonces[node])
        world.handle(node, OperationSubmitted(operation))

    def _forge(self, a: int, b: int) -> None:
        hostile = self.setup.hostile
        if not hostile:
            return
        me = hostile[a % len(hostile)]
        honest = self.world.honest
        some = [i for i in honest if b & 3 == 0 or b >> (i + 3) & 1]
        others = [i for i in honest if i not in some] if b & 4 else some
        forger = Forger(self.world, Random(a ^ b << 30))
        messages = forger.forge(me, heavy=self.setup.heavy and a >> 8 & 7 == 0)
        burst = self.setup.bursts and len(messages) > 2
        queued = len(self.world.under_way)
        for number, message in enumerate(messages):
            self.world.send(me, honest if burst else others if number & 1 else some, message)
            self.world.seen["forged"] += 1
        if burst:
            flood = self.world.under_way[queued:]
            del self.world.under_way[queued:]
            for item in flood:
                self.world.deliver(item)

    # The healed network

    def heal(self, bound_ns: int) -> None:
        """Bring everybody up but the dead, and wait until they all commit something new."""
        world, watch, setup = self.world, self.watch, self.setup
        rng = Random(setup.key)
        world.calm_down(lambda: 10 * MS + int(rng.random() * 50 * MS))
        if setup.silent:
            world.ignored = dict.fromkeys(world.owned, (1 << world.count) - 1)
        for node in range(world.count):
            if node in setup.dead:
                world.crash(node)
            elif not world.up[node] or (setup.rebooted >> node & 1 and node in world.honest):
                world.restart(node)
        before = watch.top
        waited = [i for i in world.honest if i not in setup.dead]

        def done() -> bool:
            return watch.top > before and all(watch.height(i) > before for i in waited)

        def front() -> int:
            return max(map(watch.height, waited), default=0)

        until_ns, stated_ns, held = 0, self._stated_ns(waited), front()
        installed = world.seen["snapshots"]
        while until_ns < (bound_ns if setup.live else min(bound_ns, HOPELESS_NS)):
            forging = setup.restless and until_ns < 20 * FORGED_EVERY_NS
            later_ns = until_ns + (FORGED_EVERY_NS if forging else HOPELESS_NS)
            until_ns = min(later_ns, stated_ns) if until_ns < stated_ns else later_ns
            if world.run(until_ns, done):
                return
            if forging:
                self._forge(rng.getrandbits(30), rng.getrandbits(30))
            elif not self._can_commit(waited):
                return
            elif installed < world.seen["snapshots"] or any(
                world.cores[i].state_sync.is_busy for i in waited
            ):
                # The stated bound counts from the last snapshot. `bound_ns` limits the download.
                installed, stated_ns = world.seen["snapshots"], until_ns + self._stated_ns(waited)
            elif until_ns >= stated_ns and front() == held and not watch.too_many:
                raise Broken("bound", f"no commit within {stated_ns // MS} ms of the heal")
        if setup.live and not watch.too_many:
            behind = [(i, world.cores[i].epoch, world.cores[i].view) for i in waited]
            raise Broken("liveness", f"nothing above height {before}: (who, epoch, view) {behind}")

    def _stated_ns(self, waited: Sequence[int]) -> int:
        """Return the protocol's own bound on the next commit, for the leaders who come now."""
        cores = [self.world.cores[i] for i in waited]
        if not self.setup.live or self.setup.terms.leader_window:
            return BOUND_NS  # With leader reputation, the coming leaders are not known yet.
        core = max(cores, key=lambda each: (each.epoch, each.view))
        up = [core.leader(core.view + ahead) in waited for ahead in range(1, 60)]
        # The view after the cut's own may be lost whoever leads it.
        first = next((at for at in range(1, len(up)) if up[at : at + 3] == [True] * 3), len(up))
        lost = sum(not all(up[at : at + 2]) for at in range(first))
        return healing_ns(core.parameters, lost, 60 * MS)

    def _can_commit(self, waited: Sequence[int]) -> bool:
        """Return whether the newest epoch leaves a quorum, and leaders, of those who answer."""
        core = max((self.world.cores[i] for i in waited), key=lambda c: c.epoch)
        epoch = core.chain.epoch
        if sum(epoch.weights.weights[i] for i in waited) < epoch.quorum:
            self.world.seen["quorum lost by weights"] += self.setup.live
            return False
        return True


@lru_cache
def _parameters(
    leader: str, interval_ms: int, sync_blocks: int, store_blocks: int
) -> ConsensusParameters:
    return ConsensusParameters(
        timer_base_ns=500 * MS,
        timer_max_ns=4_000 * MS,
        leader=leader,
        min_block_interval_ns=interval_ms * MS,
        late_vote_leaders=2,
        sync_blocks=sync_blocks,
        store_blocks=store_blocks,
        state_sync=StateSyncParameters(application_bytes=3_000, chunk_bytes=1_000),
    )


def run(schedule: Schedule, bound_ns: int = BOUND_NS, world_type: type[World] = World) -> Outcome:
    """Play a schedule to its end, or to the first invariant that fails."""
    player = Player(schedule.setup, world_type)
    world = player.world
    broken = None
    try:
        world.start(schedule.setup.dead if schedule.setup.absent else ())
        for step in schedule.steps:
            player.play(step)
        check_cores(world)
        world.seen["steps"] = world.steps
        player.heal(bound_ns)
        check_cores(world)
    except Broken as error:
        broken = error
    world.seen["too many hostile"] = player.watch.too_many
    world.seen["steps in all"] = world.steps
    world.seen["epochs"] = max(world.cores[i].epoch for i in world.honest) - 1
    world.seen["schedules"] = 1
    return Outcome(broken, world.seen)


def shrink(schedule: Schedule, bound_ns: int = BOUND_NS) -> Schedule:
    """Drop steps while the schedule fails in the same way."""
    first = run(schedule, bound_ns).broken
    if first is None:
        return schedule
    steps = list(schedule.steps)
    size = len(steps) // 2
    while size:
        at = 0
        while at < len(steps):
            fewer = steps[:at] + steps[at + size :]
            broken = run(schedule._replace(steps=tuple(fewer)), bound_ns).broken
            if broken is not None and broken.what == first.what:
                steps = fewer
            else:
                at += size
        size //= 2
    calmer = replace(schedule.setup, restless=False)
    shorter = Schedule(calmer, tuple(steps))
    broken = run(shorter, bound_ns).broken
    if broken is not None and broken.what == first.what:
        return shorter
    return Schedule(schedule.setup, tuple(steps))
