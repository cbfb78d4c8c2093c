"""What a diagnosis returns, and the phrases that all its sentences share."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal, NamedTuple, TypeAlias

from sim.analysis.formatting import time_text
from sim.analysis.utilisation import LINK_RESOURCES
from sim.protocol.units import SECOND_NS
from sim.scenario.model import Scenario
from sim.scenario.names import Names

if TYPE_CHECKING:
    from sim.analysis.diagnosis.account import Account

UNKNOWN = "cause unknown"
INHERENT = "it also happens without any fault or attack"
RELIEF = 10
"""By this factor an experiment enlarges a resource, or lengthens the view timer."""
_VALIDATORS_NAMED = 5
IncidentKind: TypeAlias = Literal[
    "fork", "conflict", "halt", "stall", "pause", "missed", "unserved"
]
Certainty: TypeAlias = Literal["tested", "probable", "untested"]
ReasonForm: TypeAlias = Literal["unknown", "inherent", "name", "clause", "explanation"]


class Cause(NamedTuple):
    """A cause of an incident, or a suspect.

    `section` is `faults`, `adversaries`, `network.rules` or `operations` for the entry of the
    scenario at `index`. For the section `resource`, `kind` names the resource and `index` is its
    validator, or -1 for several. For the section `setting`, `kind` is the key and `index` is -1.
    """

    section: str
    index: int  # type: ignore[assignment]  # Nobody searches a cause with `tuple.index`.
    kind: str

    def __str__(self) -> str:
        if self.section == "setting":
            return f"`{self.kind}`"
        if self.section == "resource":
            return f"full resource: {self.kind}"
        return f"{self.kind.replace('_', ' ')}, `{self.key}`"

    @property
    def key(self) -> str:
        """The place of an entry in the scenario, such as `faults.0`."""
        return f"{self.section}.{self.index}"

    @property
    def is_link(self) -> bool:
        """Whether the cause is a resource that faster links relieve."""
        return self in (UPLINK, DOWNLINK) or self.kind in LINK_RESOURCES

    @property
    def name(self) -> str:
        """The cause as a noun, such as the fault “crash” (`faults.0`)."""
        if self.section == "setting":
            return f"the setting {self}"
        if self.section == "resource":
            return f"the {self.kind.replace('cpu', 'CPU')}"
        noun = _NOUNS.get(self.section, self.section)
        return f"the {noun} “{self.kind.replace('_', ' ')}” (`{self.key}`)"

    def behind(self, clause: str) -> str:
        """Return a clause about what happened, followed by this cause."""
        if self.section == "setting":
            return f"{clause} ({self})"
        if self.section == "resource":
            return f"{clause}, as the {self.kind.replace('cpu', 'CPU')} was saturated"
        if self.section == "adversaries":
            return f"{clause} in {self.name}"
        return f"{clause} {'by' if clause.endswith('affected') else 'due to'} {self.name}"


class NamedFault(Cause):
    """A fault that its user has given a `name`. It equals the plain cause at the same place."""

    given_name: str

    @property
    def name(self) -> str:
        """The cause as a noun, such as the partition “north” (`faults.0`)."""
        return f"{fault_text(self.kind, self.given_name)} (`{self.key}`)"


def fault_text(kind: str, given_name: str | None) -> str:
    """Return a fault as a noun, by the name that its user gave it or else by its kind."""
    words = kind.replace("_", " ")
    if given_name in (None, kind):
        return f"the fault “{words}”"
    return f"the {words} “{given_name}”"


def fault_cause(scenario: Scenario, index: int) -> Cause:
    """Return one of a scenario's faults as a cause."""
    fault = scenario.faults[index]
    if fault.name is None:
        return Cause("faults", index, str(fault.kind))
    named = NamedFault("faults", index, str(fault.kind))
    named.given_name = fault.name
    return named


_NOUNS = {
    "faults": "fault",
    "adversaries": "attack",
    "network.rules": "rule",
    "operations": "operation",
}
ADAPTIVE_QUORUM = Cause("setting", -1, "quorum.adaptive")
VIEW_TIMER = Cause("setting", -1, "consensus.timer_base")
FIREWALL = Cause("setting", -1, "clouds.allow")
GRAPH = Cause("setting", -1, "consensus.dissemination.graph")
FLOW_LIMIT = Cause("setting", -1, "network.flow_limit")
PATH_LIMITS = Cause("setting", -1, "network.delays")
TUNNELS = Cause("setting", -1, "clouds.tunnels")
SLOW_START = Cause("setting", -1, "network.connections.slow_start")
CONGESTION_CONTROL = Cause("setting", -1, "network.connections.congestion_control")
KEY_SERVICE = Cause("setting", -1, "clouds.custody")
UPLINK = Cause("resource", -1, "uplink")
DOWNLINK = Cause("resource", -1, "downlink")


def entries_of(scenario: Scenario, before_ns: int | None = None) -> list[Cause]:
    """Return the faults, attacks, link rules and operations, or those that begin before a time."""
    sections: dict[str, list[tuple[str, int]]] = {
        "faults": [(each.kind, each.at_ns) for each in scenario.faults],
        "adversaries": [(each.kind, each.start_ns) for each in scenario.adversaries],
        "network.rules": [(each.kind, each.start_ns) for each in scenario.network.rules],
        "operations": [(each.kind, each.at_ns) for each in scenario.operations],
    }
    return [
        fault_cause(scenario, index) if section == "faults" else Cause(section, index, str(kind))
        for section, entries in sections.items()
        for index, (kind, start_ns) in enumerate(entries)
        if before_ns is None or start_ns < before_ns
    ]


@dataclass(frozen=True, slots=True)
class Incident:
    """A fork, a time without a commit, or a shortfall, with its explanation.

    A `halt` and a `stall` last to the end of the run, and a `pause` ended before it. A `conflict`
    is a pair of certificates for one view in a run that did not fork. The shortfalls are `missed`,
    for an expectation, and `unserved`, for users.

    Attributes:
        from_ns: The last commit before it, or the time of the fork.
        at_ns: The time whose state the explanation describes.
        title: What happened and when, as a heading.
        reason: The causes or the suspects in a clause, or `cause unknown`.
        brief: When and why, as the text after the label `forked`, `halted` or `stalled`.
        summary: What happened and why, in one sentence.
        sentences: The evidence.
        causes: What repeating the run has shown to matter. It is empty if nothing was tested.
        silent: The validators that were running, but whose votes were missing.
        when: Its time or its period, for a table.
        what: What happened, in a clause without the time and the cause.
        sufficient: The smallest sets of entries with which it happens. One set of two means that
            both were needed, and two sets of one that either was enough.
        suspects: The faults and attacks that may have caused it, the most likely first, if it is
            untested. If there are none, they are settings.
        certainty: `tested`, `probable` if the tests leave a doubt, or `untested`.
        event: What happened and when, in a clause.
        form: What `reason` is: `unknown`, `inherent` if it also happens without any entry, the
            mere `name` of a cause, a `clause`, or an `explanation` with a "because" of its own.
        account: The lost quorum and the failed views of a time without a commit.
        how: That account in at most two sentences.
        caveat: The last of the `sentences`, if it says why nothing was tested.
    """

    kind: IncidentKind
    from_ns: int
    to_ns: int
    at_ns: int
    title: str
    reason: str
    brief: str
    summary: str
    sentences: tuple[str, ...]
    causes: tuple[Cause, ...]
    silent: tuple[int, ...] = ()
    when: str = ""
    what: str = ""
    sufficient: tuple[tuple[Cause, ...], ...] = ()
    suspects: tuple[Cause, ...] = ()
    certainty: Certainty = "untested"
    event: str = ""
    form: ReasonForm = "clause"
    account: Account | None = None
    how: tuple[str, ...] = ()
    caveat: str = ""

    @property
    def labelled_reason(self) -> str:
        """The reason as it follows a semicolon, with `cause:` before it if it names one."""
        return f"cause: {self.reason}" if self.causes else self.reason

    @property
    def because_of(self) -> str:
        """The entries that caused it by their names alone, for a short sentence."""
        entries = listed(each.name for each in self.causes if each.section in _NOUNS)
        doubt = "probably " if self.certainty == "probable" else ""
        relation = relation_text(self.sufficient)
        return f"{doubt}because of {entries}" + (f"; {relation}" if relation else "")

    @property
    def is_explained(self) -> bool:
        """Whether it has causes, and the tests leave no doubt about them."""
        return bool(self.causes) and self.certainty == "tested"

    @property
    def unexplained_ns(self) -> tuple[tuple[int, int], ...]:
        """The start and end of each period that `causes` do not account for: all of it, or none."""
        return () if self.causes else ((self.from_ns, self.to_ns),)


def keys_text(entries: Sequence[Cause]) -> str:
    """List entries by their places in the scenario."""
    return listed((f"`{each.key}`" for each in entries), most=len(entries))


def relation_text(sets: Sequence[Sequence[Cause]]) -> str:
    """Say how the members of some sufficient sets combine; empty for a single cause."""
    count = len({cause for each in sets for cause in each})
    if count < 2:
        return ""
    if len(sets) == 1:
        return "both causes were needed" if count == 2 else f"all {count} causes were needed"
    if all(len(each) == 1 for each in sets):
        return f"{'either' if count == 2 else 'each'} cause alone was enough"
    return "it took " + ", or ".join(map(keys_text, sets))


def shares_text(*shares: float) -> list[str]:
    """Return shares in per cent, with enough digits to tell those that differ apart."""
    distinct = len({round(share, 8) for share in shares})
    digits = next((d for d in (1, 2, 4) if len({round(100 * s, d) for s in shares}) == distinct), 6)
    return [f"{100 * share:.{digits}f}".rstrip("0").rstrip(".") + " %" for share in shares]


def instant_text(time_ns: int) -> str:
    """Return a time with at least three digits, and to a tenth of a second in a long run."""
    return time_text(time_ns, max(3, len(str(time_ns // SECOND_NS)) + 1)) if time_ns else "0 s"


def validators_text(nodes: Sequence[int], share: float, names: Names) -> str:
    """Name some validators with their share of the voting weight, as the subject of a clause."""
    weight = f"{shares_text(share)[0]} of the voting weight"
    if len(nodes) == 1:
        return f"{names.validator(nodes[0])}, which had {weight},"
    return f"{names.several(nodes)} with {weight}"


def named_validators(nodes: Sequence[int], names: Names) -> str:
    """Name a few validators one by one."""
    each = listed(map(names.cited, nodes), _VALIDATORS_NAMED)
    return f"validator{'s' if nodes[1:] else ''} {each}"


def listed(parts: Iterable[str], most: int = 3) -> str:
    """Join the first few different parts with commas and a final `and`."""
    kept = list(dict.fromkeys(parts))
    if len(kept) > most:
        kept[most:] = [f"{len(kept) - most:,} more"]
    return " and ".join(filter(None, [", ".join(kept[:-1]), *kept[-1:]]))


def sentence(clause: str) -> str:
    """Return a clause as a sentence."""
    return f"{clause[0].upper()}{clause[1:]}."
