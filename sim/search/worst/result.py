"""The answer of a search for the cheapest attack, as text, frames and a picture."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from operator import le
from pathlib import Path
from typing import TYPE_CHECKING, Any

import polars as pl

from sim.analysis.card import Card, TextTable
from sim.analysis.formatting import number_text, plural, time_text
from sim.answers.answer import FAILED, INCONCLUSIVE, MET, Answer
from sim.escapes import command_line
from sim.protocol.units import PPM
from sim.scenario.sybils import groups_of
from sim.search.text import flow
from sim.search.worst.given import Conditions, GivenAttack
from sim.search.worst.prices.bisection import KnownTrial
from sim.search.worst.request import GOALS, POWERS, WorstRequest
from sim.search.worst.slowdowns.finding import Slowdown, table_of
from sim.search.worst.strategy import Strategy, TestedAttack
from sim.search.worst.trial import FIGURES, AttackOutcome
from sim.search.worst.words import conditions_text, how_it_works, identities_text
from sim.settings.quantities import DURATION, Share, merged

if TYPE_CHECKING:
    from matplotlib.axes import Axes
    from matplotlib.figure import Figure

_NO_PROOF = "This does not prove that none exists."


def share_text(share: float) -> str:
    return f"{number_text(100 * share, 3)} %"


@dataclass(frozen=True, slots=True)
class Attempt:
    """An attack with one stake on one network, and its outcome under each seed that was run."""

    stake: float
    """The attacker's share of all stake, from 0 to 1."""
    identities: int
    validators: int
    """The number of genesis validators of the network."""
    adversaries: list[dict[str, Any]]
    """The attacks, and any faults that the attacker causes, as a scenario states them."""
    outcomes: tuple[AttackOutcome, ...]
    agents: int = 0
    """The number of agents, if the attack aims at one. Its identities are then DHT nodes."""
    spammers: int = 0
    """The number of agents that attack the others' service, mostly with spam."""
    spam_bits_per_s: int = 0
    name: str = ""
    """The name of a replayed attack, which is mostly that of its file in `scenarios/findings`."""
    outage: str = ""
    """The region that failed during the runs, if that power was granted."""
    how: str = ""
    """How the attack works, if it is the scenario's own, a cut of its graph, or made of rules."""
    is_seated: bool = False
    """Whether the validators that the attack names by their ids hold seats from the start."""
    conditions: Conditions = field(default_factory=dict)
    """The scenario's faults, link rules, operations and attacks on agents that the runs had too, by
    their key in the scenario. They are no part of the price."""
    aims_at_halt: bool = False
    """Whether a search for `deny` judged the runs by a halt, and not by the requests served."""

    @classmethod
    def of_given(cls, found: GivenAttack) -> Attempt:
        """Build the attempt for an attack that was run as given, without a search."""
        cost = Share(found.stake_ppm / PPM), found.identities, found.validators
        attacks = found.plain["adversaries"]
        attempt = cls(*cost, attacks, (found.outcome,), how=found.how, is_seated=found.is_seated)
        return replace(attempt, conditions=found.conditions)

    @classmethod
    def of_known(cls, trial: KnownTrial) -> Attempt:
        """Build the attempt for one trial of a known attack."""
        offer = trial.offer
        cost = Share(trial.stake), offer.identities, trial.bisection.network.count
        attacks = trial.attacked.plain["adversaries"]
        return cls(*cost, attacks, trial.outcomes, is_seated=bool(offer.ids))

    @classmethod
    def by_rules(cls, found: Slowdown, goal: str) -> Attempt:
        """Return an attack made of rules that has reached a goal."""
        left = {"slow": found.blocks / found.calm_blocks, "deny": found.served}.get(goal, 0.0)
        ended_ns = DURATION.parse(found.plain["duration"])
        outcome = AttackOutcome(
            reached=True,
            damage=1 - left,
            ended_ns=ended_ns,
            weight=found.weight,
            bits_per_s=found.bits_per_s,
            proof=found.proof,
        )
        cost = Share(found.stake), found.attackers, found.validators
        attacks = found.plain["adversaries"]
        return cls(*cost, attacks, (outcome,) * found.seeds, how=found.sentences(), is_seated=True)

    @classmethod
    def of(cls, tested: TestedAttack, strategy: Strategy) -> Attempt:
        """Build the attempt for an attack plan that the search tested."""
        network = tested.network
        seed = strategy.seeds(network)[0]
        attacked = network.under_attack(strategy.space, tested.plan, tested.stake_ppm, seed)
        assert attacked is not None
        identities = sum(group.identities for group in groups_of(attacked.scenario.adversaries))
        attacks = attacked.plain["adversaries"]
        stake = Share(attacked.stake_held(tested.stake_ppm / PPM))
        return cls(stake, identities, network.count, attacks, tested.outcomes)

    @property
    def reached(self) -> bool:
        """Whether the attack reached the goal under every seed."""
        return all(each.reached for each in self.outcomes)

    @property
    def has_failed(self) -> bool:
        """Whether a run ended with an error, and so has measured no damage."""
        return any(each.error for each in self.outcomes)

    @property
    def powers(self) -> tuple[str, ...]:
        """The powers beyond stake that the attack uses."""
        used = {
            "partition": any(each["kind"] == "twins" and each["cut"] for each in self.adversaries),
            "seats": self.is_seated
            or any(each.get("nodes", {}).get("seated") for each in self.adversaries),
            "corruption": any(each["kind"] == "adaptive_corruption" for each in self.adversaries),
            "dht": self.agents > 0,
            "outage": bool(self.outage),
        }
        return tuple(power for power in POWERS if used[power])

    @property
    def price(self) -> tuple[float, int, int, float]:
        """The stake, identities, spamming agents and mean Gbit/s that the attacker uses."""
        gbit_per_s = (self.spam_bits_per_s + self.mean("bits_per_s")) / 1e9
        return self.stake, self.identities, self.spammers, gbit_per_s

    def rank(self, request: WorstRequest) -> tuple[bool, float, int, int]:
        """Return a key that puts the cheapest success first, or with a stake the most damage."""
        cost = self.stake if request.stake_ppm is None else -self.mean("damage")
        return not self.reached, cost, self.spammers, 0 if self.stake else self.identities

    @property
    def helped(self) -> str:
        """What helps the attack, in words that follow its price or its goal."""
        during = f" during an outage of {self.outage}" if self.outage else ""
        return during + conditions_text(self.conditions)

    @property
    def means(self) -> str:
        """What the attacker has, such as "5 % of the stake"."""
        if self.spammers and not self.stake:
            return plural(self.spammers, "agent")
        if self.agents:
            return identities_text(self.identities, "DHT ")
        if self.identities and not self.stake:
            return f"{identities_text(self.identities)} without stake"
        return f"{share_text(self.stake)} of the stake" if self.stake else "no stake"

    @property
    def network(self) -> str:
        """The size of the network, such as "150 validators"."""
        return f"{self.agents:,} agents" if self.agents else f"{self.validators} validators"

    def aim(self, goal: str) -> str:
        """Return a goal in words that follow "to"."""
        if self.agents:
            return "hide an agent"
        return GOALS["halt" if self.aims_at_halt else goal]

    def mean(self, name: str) -> float:
        """Return the mean over the seeds of a field of the outcomes, such as `damage`."""
        return float(sum(getattr(each, name) for each in self.outcomes) / len(self.outcomes))

    def row(self) -> dict[str, Any]:
        """Return the attempt as a row of a frame."""
        figures = self.outcomes[0].figures or {}
        return {
            "validators": self.validators,
            "agents": self.agents,
            "stake_percent": round(100.0 * self.stake, 4),
            "identities": self.identities,
            "spammers": self.spammers,
            "gbit_per_s": self.price[3],
            "weight_percent": 100 * self.mean("weight"),
            "damage_percent": 100 * self.mean("damage"),
            "runs": len(self.outcomes),
            "reached": sum(each.reached for each in self.outcomes),
            "burned_percent": 100 * self.mean("burned"),
            "kinds": " + ".join(str(each["kind"]) for each in self.adversaries),
            "adversaries": flow(self.adversaries),
            "conditions": flow(self.conditions) if self.conditions else "",
            "aims_at_halt": self.aims_at_halt,
            "name": self.name,
            "outage": self.outage,
            "blocks_per_s": 1e9 * self.mean("height") / max(1, self.mean("ended_ns")),
            **{name: figures.get(name) for name in FIGURES},
        }

    def describe(self) -> str:
        """Return the attempt and its result in one line."""
        row = self.row()
        result = f"damage {share_text(self.mean('damage'))}"
        if self.reached:
            result = "halted the chain" if self.aims_at_halt else "reached the goal"
        split = f" across {identities_text(self.identities)}" if self.stake else ""
        return f"{self.network}, {self.means}{split}, {row['kinds']}: {result}"


@dataclass(frozen=True, slots=True)
class FoundAttack:
    """An attack at full size that may become the answer, with all that describes it."""

    attempt: Attempt
    plain: dict[str, Any]
    """The YAML values of its scenario under the first seed, without those of the proof."""
    curve: tuple[Attempt, ...] = ()
    refuted: tuple[Attempt, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True, repr=False)
class Worst(Answer):
    """The cheapest attack found or, for a given stake, the most damaging one.

    Its stake is an upper bound, because a cheaper attack may exist.
    """

    kind = "worst"
    title: str
    request: WorstRequest
    best: Attempt | None
    """The attack as it ran at full size, or None if none was confirmed there."""
    candidate: Attempt | None
    """The best attack on the small network."""
    curve: tuple[Attempt, ...]
    """The best attack with other stakes, on the small network."""
    refuted: tuple[Attempt, ...]
    """Attempts at full size that failed."""
    tried: tuple[Attempt, ...]
    history: tuple[Attempt, ...] = ()
    """In order, each attack that was the best so far, and each staked one that ran at full size."""
    scope: tuple[tuple[str, str], ...]
    """What the search covered and what it did not, as labelled sentences."""
    errors: tuple[str, ...]
    is_complete: bool
    """False if the time ran out. The same call, or `sim.resume`, then continues the search."""
    shortfall: str = "Budget exhausted."
    """The sentences that open the card if the time ran out."""
    path: Path
    scenario_file: Path | None
    """A scenario that repeats the best attack, if that reached the goal."""
    slowdowns: tuple[Slowdown, ...] = ()
    """The best attack of each kind that is made of rules, whether or not it reaches the goal."""
    rules_tried: int = 0
    """The number of attacks made of rules that were tried."""

    @property
    def stake(self) -> Share | None:
        """The share of total stake (0 to 1) that achieved the goal at full size, or None."""
        return Share(self.best.stake) if self.best is not None and self.best.reached else None

    @property
    def exit_code(self) -> int:
        """1 if an attack achieved the goal, 0 if none was found, and 3 if inconclusive."""
        if self.stake is not None:
            return FAILED
        is_unconfirmed = self.best is None and self.candidate is not None
        return INCONCLUSIVE if is_unconfirmed or self.errors or not self.is_complete else MET

    def values(self) -> dict[str, Any]:
        """Return the goal, the stake that achieved it, the attack and its preconditions.

        The last two use scenario syntax. `conditions` lists the scenario's faults and other events
        that the attack relies on, and is empty if there are none.
        """
        return {
            "goal": self.request.goal,
            "stake": self.stake,
            "adversaries": self.best and self.best.adversaries,
            "conditions": self.best and self.best.conditions,
        }

    def answer(self) -> str:
        """Summarise the result in a few sentences that describe one attack."""
        if self.slowdowns and self.best is None:
            return f"{self._answer_sentence()} {self._slowest.summary()}"
        return self._answer_sentence()

    @property
    def _slowest(self) -> Slowdown:
        """The worst attack made of rules: within a given stake, or else of the least stake."""
        if self.request.stake_ppm is not None:
            return max(self.slowdowns, key=lambda each: each.slowdown)
        return self.slowdowns[0]

    def _answer_sentence(self) -> str:
        """State the cheapest or worst attack found, or what was tried without success."""
        goal = GOALS[self.request.goal]
        best = self.best
        # The scenario's own attack may have succeeded with more stake than the request allows.
        most_stake = (self.request.stake_ppm or PPM) / PPM
        tried = [each for each in self.tried if not each.reached or each.stake <= most_stake]
        judged = [each for each in tried if not each.aims_at_halt]
        if best is None and self.rules_tried and not judged:
            return (
                f"Found no way to {goal}. The search tried "
                f"{plural(self.rules_tried, 'message-rule attack')}. {_NO_PROOF}"
            )
        if best is None and self.candidate is not None:
            return (
                "No attack was confirmed at full size. Best attack on the scaled-down network: "
                f"{self.candidate.describe()}."
            )
        if best is None and not judged and tried and self.exit_code == MET:
            return f"Found no way to {goal} by halting the chain. {_NO_PROOF}"
        if best is None and not judged:
            return "The result is inconclusive, because no attack ran to completion."
        if best is None:
            stakes = [each.stake for each in tried]
            return (
                f"Found no way to {goal} with up to {share_text(max(stakes))} of the stake. "
                f"The search tried {plural(len(stakes), 'attack')}, "
                f"{stakes.count(max(stakes)):,} of them at that stake. {_NO_PROOF}"
            )
        stake = f"{share_text(best.stake)} of the stake"
        runs = len(best.outcomes)
        seeds = "1 seed" if runs == 1 else f"all {runs} seeds"
        helped = best.helped
        if best.reached and not best.adversaries:
            return f"The outage of {best.outage} is enough to {goal}, without any attack."
        if best.aims_at_halt:
            return (
                f"With {best.means}{helped}, an attack halts the chain, so no transaction is "
                f"served. It succeeded with {seeds} on {best.network}."
            )
        if best.reached and not best.stake:
            power = best.means if any(best.price[1:3]) else "corrupted leaders"
            return (
                f"No stake is needed to {best.aim(self.request.goal)}{helped}. Using {power}, the "
                f"attack succeeded with {seeds} on {best.network}."
            )
        if best.reached:
            cheaper = "" if self.request.stake_ppm else " A cheaper attack may exist."
            return (
                f"{stake} is enough to {goal}{helped}. The attack succeeded with {seeds} on "
                f"{best.validators} validators.{cheaper}"
            )
        return (
            f"With {best.means}{helped}, the worst attack found has a damage score of "
            f"{share_text(best.mean('damage'))}. It managed to {goal} with "
            f"{best.row()['reached']} of {plural(runs, 'seed')}. A worse attack may exist."
        )

    def frame(self, what: str | None = "curve") -> pl.DataFrame:
        """Return the frame `curve` (damage vs. stake), `tried`, `front`, `history` or `rules`."""
        return Answer.frame(self, what)

    def frames(self) -> dict[str, pl.DataFrame]:
        """Return the frames `curve`, `tried`, `front`, `history` and `rules`."""
        attempts = {"curve": self._curve_points(), "tried": self.tried}
        if self.request.quick:
            attempts = {"tried": self.tried, **attempts}
        attempts |= {"front": self.front(), "history": self.history}
        frames = {name: _attempts_frame(each) for name, each in attempts.items()}
        return frames | {"rules": pl.DataFrame([each.row() for each in self.slowdowns])}

    def front(self) -> list[Attempt]:
        """Return the Pareto front of successful full-size attacks, over all cost components."""
        if self.best is None:
            return []
        found = (*self.history, *self.tried, self.best)
        won = {a.price: a for a in found if a.reached and a.network == self.best.network}
        return [won[p] for p in sorted(won) if not any(q != p and all(map(le, q, p)) for q in won)]

    def _curve_points(self) -> list[Attempt]:
        """Return the distinct attempts to plot: the curve's, then refuted and best by stake."""
        best = [self.best] if self.best is not None and self.best not in self.curve else []
        points = [*self.curve, *sorted([*self.refuted, *best], key=lambda each: each.stake)]
        return [each for place, each in enumerate(points) if each not in points[:place]]

    def plot(self, *, ax: Axes | None = None) -> Figure:
        """Plot damage against stake, or the slowdowns if only rule-based attacks were searched."""
        from sim.search.worst.plot import BY_NODES, BY_SPAMMERS, BY_STAKE, draw, draw_rules

        judged = [each for each in self.tried if not each.aims_at_halt]
        if self.rules_tried and all(each.how for each in judged):
            rules = f"{plural(self.rules_tried, 'attack')} tried; search seed {self.request.seed}"
            return draw_rules(self.slowdowns, rules, ax=ax)
        caption = f"{plural(len(judged), 'attack')} tried; search seed {self.request.seed}"
        tried = _attempts_frame(judged)
        goal = self.request.goal
        best = self.best
        title = f"What it takes to {GOALS[goal] if best is None else best.aim(goal)}"
        price: float | None = None if best is None else best.spammers
        worst = best or max(judged, key=lambda each: each.mean("damage"), default=None)
        if goal == "deny" and not (worst and worst.stake):
            return draw(tried, self.frame(), title, caption, price, BY_SPAMMERS, ax=ax)
        if best is not None and best.agents:
            return draw(tried, self.frame(), title, caption, best.identities, BY_NODES, ax=ax)
        price = self.stake and 100 * self.stake
        return draw(tried, self.frame(), title, caption, price, BY_STAKE, ax=ax)

    def card(self) -> Card:
        """Return the summary card shown in the terminal and in notebooks."""
        lines = [("answer", self.answer())]
        warnings = [("error", text) for text in self.errors]
        if not self.is_complete:
            warnings.append(("unfinished", self.shortfall))
        repeat = command_line("run", self.scenario_file)
        footer = f"reproduce the attack: {repeat}" if self.scenario_file else ""
        card = Card(title=self.title, warnings=warnings, footer=footer)
        if self.request.quick:
            table = _replays_table(self.tried, self.request.goal)
            return replace(card, lines=[*lines, *self.scope], table=table)
        shown = self.best or self.candidate
        if shown is not None:
            lines += _attack_lines(shown, self.request.goal)
        if self.best is not None:
            lines.append(("resources", _price_text(self.best)))
        if self.best and self.slowdowns and self.best.how != self._slowest.sentences():
            lines.append(("also found", self._slowest.summary()))
        used = () if shown is None else shown.powers
        powers = [
            f"{phrase}: {'used' if name in used else 'not used'}"
            if name in (*self.request.powers, *used)
            else f"{phrase}: not granted"
            for name, phrase in POWERS.items()
        ]
        return replace(
            card,
            lines=[*lines, ("capabilities", "\n".join(powers)), *self.scope],
            table=_table(self._curve_points()),
            more_tables=[table_of(self.slowdowns)] if self.slowdowns else [],
        )


def _attempts_frame(attempts: Iterable[Attempt]) -> pl.DataFrame:
    return pl.DataFrame([each.row() for each in attempts], infer_schema_length=None)


def _price_text(attempt: Attempt) -> str:
    """Describe an attack's resources: stake, identities, spamming agents and bandwidth."""
    stake, identities, spammers, gbit_per_s = attempt.price
    parts = f"{share_text(stake)} of the stake", identities_text(identities)
    traffic = f"{plural(spammers, 'agent')} and {number_text(gbit_per_s, 3)} Gbit/s"
    return f"{', '.join(parts)}, {traffic}{attempt.helped}"


def _table(points: list[Attempt]) -> TextTable:
    """Return the damage over the stake, or over the number of DHT identities."""
    is_dht = any(each.agents for each in points)
    is_spam = any(each.spammers for each in points)
    rows = []
    for each in points:
        cost = [str(each.validators), share_text(each.stake), str(each.identities)]
        cost.append(share_text(each.mean("weight")))
        if is_dht:
            cost = [f"{each.agents:,}", str(each.identities)]
        if is_spam:
            cost = [each.means]
        runs = f"{each.row()['reached']} of {len(each.outcomes)}"
        rows.append([*cost, share_text(each.mean("damage")), runs])
    heads = ("validators", "stake", "identities", "weight", "damage")
    shown: tuple[str, ...] = ("agents", "DHT identities", "failed lookups") if is_dht else heads
    shown = ("attacker", "honest requests late or lost") if is_spam else shown
    notes = []
    if rows and shown == heads:
        notes.append("Damage measures how close the attack came to the goal at each stake.")
    return TextTable((*shown, "successful runs"), rows, labels=0, notes=notes)


def _replays_table(tried: Iterable[Attempt], goal: str) -> TextTable:
    """Return a row for each replayed attack, with the `FIGURES` of its first seed."""
    texts: dict[str, Callable[[int], str]] = {
        "lookups": lambda ppm: share_text(ppm / PPM),
        "stranded": "{:,}".format,
        "stall": time_text,
    }
    shown = dict(zip(FIGURES, texts.items(), strict=True)) if goal == "deny" else {}
    rows = []
    for each in tried:
        row = each.row()
        means = f"{share_text(each.stake)} ({each.identities})" if each.stake else each.means
        figures = ["" if row[key] is None else text(row[key]) for key, (_, text) in shown.items()]
        damage = share_text(each.mean("damage")), number_text(row["blocks_per_s"], 3)
        runs = f"{row['reached']} of {row['runs']}"
        rows.append([each.name, means.removesuffix(" without stake"), *damage, *figures, runs])
    heads = (
        "attack",
        "attacker",
        "damage",
        "mean blocks/s",
        *(head for head, _ in shown.values()),
        "goal",
    )
    note = (
        "`attacker` gives the stake and identities, and `goal` the runs that reached the goal. "
        "`mean blocks/s` covers the whole run, including the time before the attack takes effect."
    )
    if goal == "halt":
        note += " A run ends as soon as a halt is certain, so its mean can be high."
    if shown:
        note += (
            " `damage` is the share of transactions or messages that were late or lost, `lookups` "
            "the share that succeeded, and `stranded` counts agents without a gateway at the end."
        )
    return TextTable(heads, rows, labels=1, notes=[note])


def _how_text(attempt: Attempt, goal: str) -> str:
    """Explain how an attack works, noting if one meant to slow or deny service halts the chain."""
    how = attempt.how or how_it_works(
        attempt.adversaries, attempt.validators, is_seated=attempt.is_seated
    )
    has_halted = all(each.has_halted for each in attempt.outcomes)
    return f"{how} The chain halts." if has_halted and goal in ("slow", "deny") else how


def _attack_lines(attempt: Attempt, goal: str) -> list[tuple[str, str]]:
    """Return (label, text) lines on how an attack works, what it needs and what stake it loses."""
    if not attempt.adversaries:
        return []
    notes = [
        ("how", _how_text(attempt, goal)),
        ("attack", "\n".join(map(flow, attempt.adversaries))),
    ]
    if attempt.name:
        notes.append(("known as", attempt.name))
    if attempt.conditions:
        listed = attempt.conditions.items()
        lines = [f"{key}: {flow(entry)}" for key, entries in listed for entry in entries]
        notes.append(("relies on", "\n".join(lines)))
    if not attempt.stake:
        return [*notes, ("loss", "The attacker has no stake to lose.")]
    if attempt.outcomes[0].figures is not None or attempt.adversaries[0]["kind"] == "message_rules":
        return notes
    burned = attempt.mean("burned")
    jailed = max(each.jailed for each in attempt.outcomes)
    loss = "By the end of the runs, the attacker had lost no stake, and no identity was jailed."
    if burned or jailed:
        loss = (
            f"By the end of the runs, {share_text(burned)} of the attacker's stake was burned. "
            f"Up to {jailed:,} of its identities were jailed."
        )
    if any(each["kind"] == "twins" for each in attempt.adversaries):
        loss += " Twins sign conflicting messages, for which they can be slashed later."
    times = [each.ended_ns for each in attempt.outcomes]
    span = " to ".join(dict.fromkeys(map(time_text, merged((min(times), max(times))))))
    weight = f"{identities_text(attempt.identities)} with {share_text(attempt.mean('weight'))}"
    return [
        *notes,
        ("attacker", f"{weight} of the voting weight; the runs ended after {span}"),
        ("loss", loss),
    ]
