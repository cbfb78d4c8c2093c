"""Run the attacks of `catalogue` at full size, and lower the price of those that succeed.

For the goal `deny` they run with the scenario's load, and otherwise on the validators alone.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cached_property
from math import ceil
from typing import Any

from sim.attacks.sybils import Sybils
from sim.engine.agents.parameters import registration_bytes
from sim.engine.genesis import stakes
from sim.protocol.units import PPM
from sim.scenario.model import Scenario
from sim.scenario.sybils import groups_of
from sim.search.worst.catalogue import (
    AGENTS,
    IDS,
    StatedAttack,
    replays_for,
    rewritten,
    split_fully,
)
from sim.search.worst.ladder import STAKES_PPM, lowest_success
from sim.search.worst.networks import (
    AttackedNetwork,
    BaselineNetwork,
    least_stake_ppm,
    with_load_of,
)
from sim.search.worst.prices.arithmetic import Market
from sim.search.worst.request import WorstRequest
from sim.search.worst.result import Attempt, FoundAttack
from sim.search.worst.strategy import Strategy
from sim.search.worst.trial import DEADLINES, Job
from sim.settings.fields import to_plain
from sim.settings.quantities import DURATION, RATE, SIZE, Share
from sim.world.chance import Chance

_FIRST_STEP = 18
"""The first step down from a successful stake, in rungs of `STAKES_PPM`. It is 30 %."""
_PRECISION = 3
_WAITS = 4
"""The minimum length of a run under load, as a multiple of the wait until new identities lead."""
_Runs = list[tuple[AttackedNetwork, Attempt, Job]]
"""An attack under each seed, with its price."""


class Replays:
    """The replayed attacks. The attributes hold what was found, should the time run out."""

    def __init__(
        self,
        scenario: Scenario,
        request: WorstRequest,
        strategy: Strategy,
        say: Callable[[Attempt], None],
        price: Callable[[], float | None],
    ) -> None:
        self._scenario = scenario
        self._request = request
        self._strategy = strategy
        self._say = say
        self._price = price
        """Gives the stake of the cheapest success of any step."""
        self.tried: list[FoundAttack] = []
        self.skipped: dict[str, None] = {}
        """The attacks that the design, the stake or the powers rule out."""
        self.failed: dict[str, None] = {}
        """The attacks whose run ended with an error."""

    @cached_property
    def _attacks_to_replay(self) -> list[StatedAttack]:
        """The catalogue's attacks, after the controls that apply: no attack, corruption alone."""
        request = self._request
        first = []
        if request.quick or "outage" in request.powers:
            first.append(StatedAttack("no attack"))
        if (corruption := self._strategy.space.corruption) and not request.quick:
            first.append(StatedAttack("corruption alone", (dict(corruption),)))
        return [*first, *replays_for(self._scenario, request)]

    def _network(self, replay: StatedAttack) -> BaselineNetwork:
        """Return the network on which an attack runs. For `deny` it has a load and a duration."""
        full = self._strategy.full
        if self._request.goal != "deny":
            return full
        duration_ns = DEADLINES * self._scenario.deadline_ns
        if full.outage or not (replay.peers or replay.agents_ppm):
            # Failover, new seats and the suspension of leaders all take their time.
            has_epochs = full.baseline.protocol.has_epochs
            epochs = 1 + full.epochs_to_join + full.epochs_to_lead if has_epochs else 0
            duration_ns = max(2 * duration_ns, _WAITS * epochs * full.epoch_ns)
        plain = with_load_of(self._scenario, full.plain)
        plain["duration"] = DURATION.format(duration_ns)
        # An outage hurts most once a flood has used up the bursts that the rate limits allow.
        at = {"at": DURATION.format(duration_ns // 6)}
        plain["faults"] = [each | at for each in plain.get("faults", ())]
        return replace(full, plain=plain)

    def best(self) -> FoundAttack | None:
        """Return the cheapest success, or with a given stake the greatest loss, with its curve."""
        request = self._request
        compares_losses = request.stake_ppm is not None and request.goal in ("slow", "deny")
        found = [each for each in self.tried if each.attempt.reached] or (
            [each for each in self.tried if each.attempt.adversaries] if compares_losses else []
        )
        if not found:
            return None
        best = min(found, key=lambda each: each.attempt.rank(request))
        alike = (each.attempt for each in self.tried if each.attempt.name == best.attempt.name)
        return replace(best, curve=tuple(sorted(alike, key=lambda each: each.price)))

    def run(self) -> None:
        """Replay each attack with its own stake, or with less if that would not be cheaper."""
        self._run_replays(self._attacks_to_replay, 0)

    def push(self) -> None:
        """Replay the attacks with the most identities and stake that would still be cheaper."""
        self._run_replays(split_fully(self._attacks_to_replay), PPM)

    def _run_replays(self, replays: Sequence[StatedAttack], least_ppm: int) -> None:
        """Test each attack and minimise the stake of those that succeed, until one needs none."""
        runs = self._strategy.runs
        for place, replay in enumerate(replays):
            self._strategy.status(f"replayed {place} of {len(replays)} known attacks")
            if (workers := len(runs.slots())) > 1 and place % workers == 0:
                ahead = (self._runs(each, least_ppm) for each in replays[place:][:workers])
                runs.outcomes([job for each in ahead for _, _, job in each[:1]])
            cast = self._runs(replay, least_ppm)
            found = self._test(cast)
            if found is None:
                (self.failed if cast else self.skipped)[replay.name] = None
            if found is None or not found.reached or self._request.quick:
                continue
            if self._request.stake_ppm is None:
                self._lower(replay, found)
            if not found.stake:
                return

    def _lower(self, replay: StatedAttack, found: Attempt) -> None:
        """Bisect the stake of a success, or the number of its agents if it has no stake."""

        def attempt(rung: int) -> Attempt | None:
            ppm = STAKES_PPM[rung]
            less = replay if found.stake else replace(replay, agents_ppm=ppm)
            tested = self._test(self._cast_all(less, ppm if found.stake else 0))
            return tested if tested and tested.reached else None

        high = sum(ppm < (found.stake * PPM or replay.agents_ppm) for ppm in STAKES_PPM)
        lowest_success(attempt, -1, high, step=_FIRST_STEP, precision=_PRECISION)

    def _runs(self, replay: StatedAttack, least_ppm: int) -> _Runs:
        """Return the runs with the stake that was asked for, or else one that may be the best."""
        if not replay.stake_ppm or self._request.stake_ppm is not None:
            return self._cast_all(replay, self._request.stake_ppm or 0)
        design = self._strategy.full.baseline
        if replay.buys_seats:
            dealt = stakes(design.validators, Chance(design.seed, 0))
            least_ppm = max(least_ppm, min(dealt) * PPM // sum(dealt) + 1)
        elif design.protocol.has_ledger:
            least_ppm = max(least_ppm, least_stake_ppm(design, 1))
        price = None if self._request.quick else self._price()
        cheaper = [ppm for ppm in STAKES_PPM if price is None or ppm < price * PPM]
        stake_ppm = min(max(replay.stake_ppm, least_ppm), max(cheaper, default=0))
        return self._cast_all(replay, stake_ppm) if stake_ppm else []

    def _cast_all(self, replay: StatedAttack, stake_ppm: int) -> _Runs:
        """Return the run of an attack under each seed, or none if the attack is impossible."""
        request = self._request
        strategy = self._strategy
        kinds = [move["kind"] for move in replay.moves]
        if "adaptive_corruption" in kinds and "corruption" not in request.powers:
            return []
        network = self._network(replay)
        runs = []
        for seed in strategy.seeds(strategy.full):
            if (cast := cast_attack(replay, network, self._scenario, stake_ppm, seed)) is None:
                return []
            attacked, attempt = cast
            job = Job(scenario=attacked.scenario, goal="deny", blocks=0, epoch_blocks=0)
            if request.goal != "deny":
                is_patient = replay.is_own and request.goal != "slow"
                job = strategy.job(strategy.full, attacked)
                job = replace(job, until_ns=strategy.own_until_ns * is_patient)
            runs.append((attacked, attempt, job))
        return runs

    def _test(self, runs: _Runs) -> Attempt | None:
        """Run and record an attack; return its attempt, or None if impossible or a run failed."""
        outcomes = self._strategy.runs.outcomes_if_first_reaches([job for _, _, job in runs])
        if not outcomes or any(each.error for each in outcomes):
            return None
        attempt = replace(runs[0][1], outcomes=outcomes)
        found = FoundAttack(attempt, runs[0][0].plain)
        if all(each.plain != found.plain for each in self.tried):
            self.tried.append(found)
            if attempt.reached and not self._request.quick:
                self._say(attempt)
        return attempt


def cast_attack(
    replay: StatedAttack, network: BaselineNetwork, design: Scenario, stake_ppm: int, seed: int
) -> tuple[AttackedNetwork, Attempt] | None:
    """Return a network under an attack with some stake, and its price. None if it is impossible."""
    market = Market(replace(network.baseline, seed=seed))
    own = list(range(network.count, network.count + replay.peers))
    bought = 0.0
    if replay.buys_seats:
        own, bought = market.buy_members(stake_ppm / PPM)
    agents = ceil(replay.agents_ppm * design.agents.count / PPM) if design.agents else 0
    dealt = stakes(network.baseline.validators, Chance(seed, 0))
    honest = sorted(set(range(network.count)) - set(own), key=lambda who: (-dealt[who], who))

    def filled(key: str, value: Any) -> Any:
        if isinstance(value, Sybils):
            ppm = value.stake_ppm * stake_ppm // replay.stake_ppm
            most = network.count // 3 if value.seated else market.most_identities(ppm / PPM)
            if not network.baseline.protocol.has_registration:
                value = replace(value, seated=True)
                most = market.seats(ppm / PPM, splits_evenly=False)
            count = max(1, min(value.identities, most))
            return to_plain(replace(value, stake_ppm=ppm, identities=count))
        if key == "ids" and isinstance(value, float):
            count = min(len(honest), max(1, ceil(value * network.count)))
            return sorted(honest[rank * len(honest) // count] for rank in range(count))
        if value == AGENTS:
            return {"random": agents}
        return sorted(own) if value == IDS else value

    if replay.buys_seats and not own:
        return None
    moves = list(rewritten(replay.moves, filled))
    faults = [*network.plain.get("faults", ()), *(each for each in moves if "at" in each)]
    network = replace(network, plain=network.with_peers(replay.peers).plain | {"faults": faults})
    attacked = network.under([each for each in moves if "at" not in each], seed, honest[0])
    if attacked is None:
        return None
    groups = groups_of(attacked.scenario.adversaries)
    stake = Share(bought + attacked.stake_held(sum(each.stake_ppm for each in groups) / PPM))
    identities = len(own) + sum(each.identities for each in groups)
    return attacked, Attempt(
        stake, identities, network.count, moves, (), spammers=agents, name=replay.name,
        spam_bits_per_s=agents * sum(_bits_per_s(each, design) for each in moves),
        is_seated=bool(bought), outage=network.outage,
    )  # fmt: skip


def _bits_per_s(move: dict[str, Any], design: Scenario) -> int:
    """Return what one agent of an attack sends while it is online, without retries."""
    if "rate" not in move or design.agents is None:
        return 0
    size = SIZE.parse(move["size"]) if "size" in move else registration_bytes(design.agents)
    return 8 * size * RATE.parse(move["rate"]) // 10**9
