"""The tactics with which the search of a program places its faults.

A tactic is a generator. It changes the faults of a run, yields what it waits for, and is sent the
cue that has ended the wait. It is dropped when the run's time for faults is over. No tactic knows a
particular program, and all their times are multiples of the program's beat or of its delay.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from itertools import cycle
from typing import NamedTuple, TypeAlias

from sim.engine.programs.core import WRITE_NS
from sim.protocol.rules import FaultModel
from sim.search.explore.programs.cues import CATCH_UP, COMMIT, LEAD, Cue
from sim.search.explore.programs.live_faults import LiveFaults
from sim.search.explore.programs.trials import ProgramUnderTest

_MS = 1_000_000
_AT_ONCE_NS = 1_000
"""So soon after a reply, its messages have not left."""
_TIMEOUT_BEATS = 5
"""How long a tactic waits for a cue that it needs. An election may take several attempts."""
_ENOUGH_COMMITS = 10
"""After so many commits, a fault concerns a past height, and more waiting only costs time."""


class Wait(NamedTuple):
    """A wait for a cue with one of some labels, which ends after `most_ms` without one.

    The cue of a wait that runs out has no label, and names the validator that has sent the most.
    """

    most_ms: int
    labels: Sequence[str] = ()
    among: list[int] | None = None
    """The validators whose cues count. Default: all."""
    skipped: int = 0
    """How many such cues pass before the one that ends the wait."""
    lag_ns: int = _AT_ONCE_NS
    """The time from the cue to the end of the wait."""

    def is_for(self, cue: Cue) -> bool:
        """Return whether a cue is of the awaited kind."""
        return cue.label in self.labels and (self.among is None or cue.node in self.among)


Script: TypeAlias = Generator[Wait, Cue, None]


class ProgramTactic(NamedTuple):
    """A way to place faults, with the choices from which each of its runs draws one."""

    name: str
    script: Callable[[LiveFaults], Script]
    beats: tuple[int, ...]
    """How long the faults last."""
    batches_per_beat: tuple[int, ...]
    """The load of the clients."""
    twins_percent: int = 30
    """How many runs have twins, if the program tolerates them."""
    twins_cut_percent: int = 0
    """How many of those separate the two sides of the twins, which would disturb most tactics."""
    suits: Callable[[int, FaultModel], bool] | None = None
    """Says at which numbers of validators it works best, if it has any."""


class _FaultMix(NamedTuple):
    """How often a run replaces its cut by a new one, and how often it restarts validators."""

    cut_percent: int
    restart_percent: int


_MIXES = (_FaultMix(90, 0), _FaultMix(90, 40), _FaultMix(90, 70), _FaultMix(50, 70))
_BESIDE_TWINS = (_FaultMix(0, 0), _FaultMix(30, 10)) * 2
_UNDER_SYNCHRONY = (_FaultMix(0, 0), _FaultMix(90, 0))


def _random_faults(run: LiveFaults) -> Script:
    """Cut and restart at random, mostly around a validator that has just shown some label.

    All labels are chosen equally often, so a rare vote gets as much attention as a heartbeat. Each
    run has its own mix of faults (Groce et al., "Swarm testing", ISSTA 2012).
    """
    rng = run.rng
    beat_ms = run.tested.beat_ms
    if run.tested.model.delay_bound_ns is not None:
        mix = rng.pick(_UNDER_SYNCHRONY)
    else:
        mix = rng.pick((*_MIXES, *(_BESIDE_TWINS if run.has_twins else ())))
    # Before the messages have left, before a late write is safe, or after the replies.
    lags_ns = (_AT_ONCE_NS, WRITE_NS // 2, 3 * run.tested.delay_ms * _MS)
    is_immediate = rng.flip(30)  # The first leader is chosen under faults too.
    while True:
        if is_immediate:
            cue = (yield Wait(1))._replace(node=rng.pick(run.everyone))
            is_immediate = False
        elif rng.flip(70):
            most_ms = rng.whole(2 * beat_ms, 3 * beat_ms)
            skipped = rng.pick((0, 0, 0, 1, 2, 5))
            cue = yield Wait(most_ms, [rng.pick(run.labels)], None, skipped, rng.pick(lags_ns))
        else:
            cue = yield Wait(rng.whole(beat_ms // 4 + 1, 3 * beat_ms))
        if not run.in_force or rng.flip(85):
            peer = rng.pick(run.everyone) if cue.peer is None else cue.peer
            run.cut(run.cuts.draw_cut(cue.node, peer) if rng.flip(mix.cut_percent) else None)
        if rng.flip(mix.restart_percent):
            some = rng.some(run.everyone, 1, run.size)
            run.restart(rng.pick(([cue.node], [cue.node], some, run.everyone)))


def _halves(run: LiveFaults) -> Script:
    """Split the validators into halves again and again, which shows quorums that do not overlap."""
    rng = run.rng
    beat_ms = run.tested.beat_ms
    half = run.size // 2
    yield Wait(1)
    while True:
        run.isolate(rng.some(run.everyone, half, half))
        yield Wait(rng.whole(2 * beat_ms, 3 * beat_ms))
        # If each half has a leader, the two now compete for the same followers.
        if rng.flip(50):
            run.cut()
        else:
            run.isolate([rng.pick(run.everyone)])
        cue = yield Wait(beat_ms, [COMMIT], skipped=rng.whole(0, 2))
        run.restart([cue.node])  # Without a leader, both halves begin the same election.
        yield Wait(1)


def _isolation(run: LiveFaults) -> Script:
    """Cut off whoever shows a label, and let the one before it back in."""
    rng = run.rng
    to_all = run.tested.labels_to_all or run.labels
    restart_percent = rng.pick((0, 70))
    isolated: list[int] = []
    while True:
        # Most often, a validator is cut off when it alone knows of a decision or a proposal.
        label = rng.pick(rng.pick(([COMMIT], [COMMIT], to_all, to_all, to_all, run.labels)))
        has_left = rng.flip(15)
        lag_ns = WRITE_NS // 2 if has_left else _AT_ONCE_NS
        skipped = int(rng.flip(10))
        cue = yield _patiently(run, [label], isolated)._replace(skipped=skipped, lag_ns=lag_ns)
        # If the message is on its way, its receiver is the one that acts next.
        isolated = [cue.peer if has_left and cue.peer is not None else cue.node]
        run.isolate(isolated)
        if rng.flip(restart_percent):
            _restart_beside(run, isolated)


def _alternating_leaders(run: LiveFaults) -> Script:
    """Cut off one leader as it begins and the next as it commits, and let the one before back in.

    Each leaves entries that only a minority has, which gives figure 8 of the Raft paper (Ongaro and
    Ousterhout, "In search of an understandable consensus algorithm", extended version, 2014).
    """
    has_restarts = run.rng.flip(50)
    isolated: list[int] = []
    cue = yield _patiently(run, [LEAD], isolated)
    for label in cycle((LEAD, COMMIT, COMMIT)):
        # Those who were cut off stay with the others, so that one of them can lead again.
        isolated = _minority(run, cue.node, run.others(isolated))
        run.isolate(isolated)
        if has_restarts:  # They may forget that they have voted for the one that is cut off.
            run.restart(run.others(isolated))
        cue = yield _patiently(run, [label], isolated)


def _returning_leader(run: LiveFaults) -> Script:
    """Partition a leader with a minority, replace it, and re-elect it with another minority.

    What it has kept of its first turn is then wrong, and so are replies that were held since then.
    """
    rng = run.rng
    beat_ms = run.tested.beat_ms
    leader = (yield _patiently(run, [COMMIT], [])).node
    first = _minority(run, leader, run.everyone)
    rest = run.others(first)
    # The others cannot work meanwhile, so the leader gets further than its successor will.
    run.isolate(first, *([each] for each in rest[1:]))
    yield Wait(3 * beat_ms)
    if rng.flip(70):
        # The last replies arrive when the steps below are usually over.
        run.add(run.cuts.delay(rng.whole(7 * beat_ms, 10 * beat_ms) * _MS, "to", [leader]))
    yield Wait(beat_ms)
    run.isolate(first)
    successor = (yield _patiently(run, [COMMIT], first)).node
    companions = [each for each in first if each != leader]
    run.cut(run.cuts.partition([companions]) if companions else None)
    yield Wait(2 * beat_ms, [CATCH_UP], [leader])
    # Only the first leader reaches enough voters to be elected.
    voters = [each for each in rest if each != successor]
    run.isolate([*companions, successor])
    for place, voter in enumerate(voters[1:], 1):
        run.add(run.cuts.broken_links([voter], voters[:place]))
    yield Wait(2 * _TIMEOUT_BEATS * beat_ms, [LEAD], [leader])
    run.isolate(_minority(run, leader, voters))


def _held_messages(run: LiveFaults) -> Script:
    """Hold messages until their receivers have timed out, and cut off those who are ahead."""
    restart_percent = run.rng.pick((0, 50))
    isolated: list[int] = []
    while True:
        if run.rng.flip(35):
            isolated = yield from _late_replies(run, isolated)
        else:
            isolated = yield from _step_of_few(run, isolated, restart_percent)


def _late_replies(run: LiveFaults, isolated: list[int]) -> Generator[Wait, Cue, list[int]]:
    """Cut off a validator that has addressed the others, and deliver their replies much later."""
    beat_ms = run.tested.beat_ms
    node = (yield _patiently(run, list(run.tested.labels_to_all or run.labels), isolated)).node
    held_ms = run.rng.whole(beat_ms, 2 * beat_ms)
    run.cut(run.cuts.delay(held_ms * _MS, "to", [node]))
    yield Wait(2 * run.tested.delay_ms)
    run.isolate([node])
    yield Wait(held_ms + beat_ms // 2, [COMMIT], skipped=_ENOUGH_COMMITS)
    return [node]


def _step_of_few(
    run: LiveFaults, isolated: list[int], restart_percent: int
) -> Generator[Wait, Cue, list[int]]:
    """Deliver one phase's messages in time to only a minority, and then isolate that minority."""
    rng = run.rng
    beat_ms = run.tested.beat_ms
    labels = run.tested.labels_to_all or run.labels
    # Later steps are chosen more often, since more rests on them.
    label = labels[max(rng.whole(0, len(labels) - 1), rng.whole(0, len(labels) - 1))]
    # The first to take a step may still be sending the one before, as a leader's own vote shows.
    yield _patiently(run, [label], isolated)._replace(skipped=int(rng.flip(75)))
    few = _minority(run, rng.pick(run.others(isolated)), run.everyone)
    if rng.flip(50):
        run.add(run.cuts.delay(rng.whole(beat_ms, 2 * beat_ms) * _MS, "to", run.others(few)))
    else:
        run.add(run.cuts.loss(run.others(few)))
    cue = yield Wait(2 * run.tested.delay_ms, [COMMIT], few)
    run.isolate(few)
    if rng.flip(restart_percent):
        _restart_beside(run, few)
    if cue.label == COMMIT:  # The others must decide the same without being told.
        yield _patiently(run, [CATCH_UP, COMMIT], few)
    return few


def _patiently(run: LiveFaults, labels: list[str], isolated: list[int]) -> Wait:
    """Return the wait for a cue of a validator that is not cut off."""
    return Wait(_TIMEOUT_BEATS * run.tested.beat_ms, labels, run.others(isolated))


def _minority(run: LiveFaults, node: int, candidates: list[int]) -> list[int]:
    """Return `node` with as many of the candidates as the remaining validators can do without."""
    count = max(0, run.tested.model.tolerated(run.size) - 1)
    companions = run.rng.some([each for each in candidates if each != node], count, count)
    return sorted([node, *companions])


def _restart_beside(run: LiveFaults, isolated: list[int]) -> None:
    """Restart mostly those who are not cut off, since they may forget what they have promised."""
    others = run.others(isolated)
    some = run.rng.some(run.everyone, 1, run.size)
    run.restart(run.rng.pick((others, others, others, isolated, some)))


def _is_even(size: int, model: FaultModel) -> bool:
    return size % 2 == 0


def _tolerates_two(size: int, model: FaultModel) -> bool:
    return model.tolerated(size) >= 2


_RANDOM = ProgramTactic(
    "random faults",
    _random_faults,
    beats=(5, 8, 12, 20),
    batches_per_beat=(2, 4, 10),
    twins_percent=80,
    twins_cut_percent=70,
)
TACTICS = (
    _RANDOM,
    ProgramTactic("halves", _halves, beats=(4, 8), batches_per_beat=(4, 10), suits=_is_even),
    # Under a high load, a leader's own entries hide what it does with those of others.
    ProgramTactic(
        "alternating leaders", _alternating_leaders, beats=(12, 20), batches_per_beat=(1, 2, 4)
    ),
    ProgramTactic("held messages", _held_messages, beats=(12, 20), batches_per_beat=(2, 4, 10)),
    ProgramTactic("isolation on a cue", _isolation, beats=(12, 20), batches_per_beat=(2, 4, 10)),
    ProgramTactic(
        "returning leader",
        _returning_leader,
        beats=(16,),
        batches_per_beat=(4, 10, 10),
        suits=_tolerates_two,
    ),
)


def tactics_for(tested: ProgramUnderTest) -> tuple[ProgramTactic, ...]:
    """Return the tactics that stay within a program's fault model."""
    # All others lose messages, or hold them for longer than a timeout.
    return TACTICS if tested.model.delay_bound_ns is None else (_RANDOM,)


def turn_of(tested: ProgramUnderTest, number: int) -> tuple[ProgramTactic, int]:
    """Return the tactic and the number of validators of a run.

    The tactics take turns, and each goes through all sizes. A tactic that suits some of them takes
    one of those at every other turn.
    """
    tactics = tactics_for(tested)
    turn, place = divmod(number, len(tactics))
    tactic = tactics[place]
    sizes = tested.sizes
    if tactic.suits is not None:
        suited = tuple(size for size in sizes if tactic.suits(size, tested.model))
        turn, is_other_turn = divmod(turn, 2)
        sizes = sizes if is_other_turn else suited or sizes
    # Each tactic begins at another size, so that even a few runs have several.
    return tactic, sizes[(turn + place) % len(sizes)]
