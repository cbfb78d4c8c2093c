"""The scenario: one question and all settings of the runs that answer it, as frozen values.

The sections and the rules between them have modules of their own. `load` reads files.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, fields, replace
from typing import Annotated, Any, Final, Literal, NamedTuple, TypeAlias

from sim.attacks.kinds import Attack
from sim.faults.effects import with_own_classes
from sim.faults.kinds import AnyFault
from sim.protocol.rules import AuthorError
from sim.record.migrations.defaults import OF_KINDS
from sim.scenario.files.placing import complete_validators
from sim.scenario.formats import filling
from sim.scenario.formats.defaults import SWITCHES
from sim.scenario.formats.region_case import with_defined_case
from sim.scenario.sections.alerts import Alerts, block_interval_ns, rules_in_force
from sim.scenario.sections.chain import (
    Consensus,
    Crypto,
    LedgerSettings,
    NetworkSettings,
    OperationSettings,
    OwnRule,
    Quorum,
    Weights,
)
from sim.scenario.sections.checks import DEADLINE_NS, Check
from sim.scenario.sections.lockstep import Lockstep
from sim.scenario.sections.partial_synchrony import PartialSynchrony
from sim.scenario.sections.protocols import (
    CRETO,
    Clients,
    OwnMonitor,
    Protocol,
    TendermintSettings,
    overrides_of,
)
from sim.scenario.sections.recording import STANDARD, Record
from sim.scenario.sections.service import DEFAULT_LEVEL_PPM, SERVICES, ServiceLevels, Waiver
from sim.scenario.sections.sweep import LEFT_OUT, Sweep, set_path, value_text, values_at
from sim.scenario.sections.until import Until
from sim.scenario.sections.validators import Validators
from sim.scenario.stakes import genesis_weights
from sim.settings.alerting import AlertRule
from sim.settings.document import yaml_text
from sim.settings.errors import Finding, Path
from sim.settings.fields import Count, Flag, Text, duration, settings, to_plain, yaml_key
from sim.settings.reading import read_fields
from sim.settings.variants import stale_defaults
from sim.settings.walk import inside
from sim.world.agents.settings import Agents
from sim.world.cloud.settings import Clouds
from sim.world.compliance.settings import Compliance
from sim.world.crypto.schemes import Scheme

__all__ = ["Point", "Scenario", "checked_points", "validate"]

FORMAT: Final = "creto-sim/4"
DURATION_NS = 60_000_000_000


@settings
class Scenario:
    """One question, and everything that a run needs to answer it."""

    schema_version: Literal["creto-sim/1", "creto-sim/2", "creto-sim/3", "creto-sim/4"] = FORMAT
    """File format version. It may be omitted, and selects no defaults. Scenarios are written in
    the latest format."""
    name: Annotated[
        str, Text(60, r"[a-z0-9][a-z0-9_-]*", "a name of lower-case letters, digits, _ and -")
    ]
    """Name of the scenario, which also names its results directory. Default: the file name, or
    `scenario` for a dict."""
    title: Annotated[str, Text(100)] = "Untitled scenario"
    """Short title, shown in lists and reports."""
    question: Annotated[str, Text(600)] = "Does the network stay safe and keep committing?"
    """The question that the run answers, shown in lists and reports."""
    seed: Annotated[int, Count(0, 2**63 - 1)] = 1
    """Random seed. The same scenario and seed always give the same results."""
    replicates: Annotated[int, Count(1, 10_000)] = 1
    """Number of runs with independent random numbers. In a sweep, each point gets this many."""
    until: Until | None = None
    """Add replicates until a confidence interval is narrow enough. `replicates` is then the
    minimum. Default: a fixed number of replicates."""
    duration_ns: Annotated[int, duration("100 ms", "365 d")] = DURATION_NS
    """Simulated duration of a run."""
    shortened_from_ns: Annotated[int, duration("100 ms", "365 d")] | None = None
    """The scenario's original duration. It is set automatically when `--set duration=...` ends the
    run before some of its events, and anything that depends on those events is reported as not
    tested. Default: not shortened."""
    record: Record = STANDARD
    """How much detail the run records in its tables."""
    network: NetworkSettings = NetworkSettings()
    """Bandwidth, delay and loss of the links between validators."""
    partial_synchrony: PartialSynchrony | None = None
    """The idealised network of a paper, in place of realistic links and costs. Default: none."""
    validators: Validators
    """The validators at genesis, and candidates that may join later."""
    consensus: Consensus = Consensus()
    """View timers, leaders, block sizes and how messages are disseminated."""
    protocol: Protocol = CRETO
    """The consensus protocol: the main one (`creto`), a published one, or a custom class."""
    weights: Weights = Weights()
    """How stake, reputation and uptime combine into voting weight."""
    quorum: Quorum = Quorum()
    """The quorum levels, when the quorum rises, and when it comes back down."""
    ledger: LedgerSettings = LedgerSettings()
    """Rules for staking, slashing, jail and reputation."""
    operations: tuple[OperationSettings, ...] = ()
    """Stake and membership changes that validator operators submit during the run."""
    crypto: Crypto = Crypto()
    """Whether signatures are modelled or real, and how much CPU time they take."""
    signatures: Scheme | None = None
    """Signature scheme of the messages between validators. Default: ML-DSA-87."""
    clients: Clients | None = None
    """A steady stream of transactions, as a simpler load in place of `agents`. Default: none."""
    agents: Agents | None = None
    """Agents that use the network. Default: none."""
    request_deadline_ns: Annotated[int, duration("1 ms", "1 d")] | None = None
    """Latency SLO for agent and client requests. Only requests served within it count towards the
    `served_in_time` metric. Default: 5 s."""
    clouds: Clouds | None = None
    """Cloud services around the validators. By default every link is open, and deployment plans use
    default values."""
    faults: tuple[AnyFault, ...] = ()
    """Faults to inject, such as crashes, partitions, slow disks and rollouts."""
    adversaries: tuple[Attack, ...] = ()
    """Attacks by Byzantine validators, agents or DHT nodes."""
    monitors: tuple[OwnMonitor, ...] | None = None
    """Custom invariants, in addition to the built-in ones. Default: none."""
    lockstep: Lockstep | None = None
    """Start the run in lockstep rounds. `creto-sim explore` writes this section for a
    counterexample. Default: none."""
    alerts: Alerts | None = None
    """Changes to the built-in alert rules, and custom rules. By default the built-in rules are
    evaluated."""
    storage: Literal["memory", "rocksdb"] | None = None
    """Where stakes, reputations and the audit log are stored. With `rocksdb` they stay in the run
    directory, so that a later run can use `start_from`. Default: `memory`."""
    start_from: Annotated[str, Text(300, what="the path of a run")] | None = None
    """Path of an earlier run that had `storage: rocksdb`, relative to the scenario file. Its final
    stakes and reputations are used at genesis, and its audit log is continued. Default: none."""
    compliance: Compliance | None = None
    """Audit log, access control and personal data. Default: none."""
    expect: tuple[Check, ...] = ()
    """Expectations, which add to the checks that every run makes. None of them replaces a check,
    except `safety: violated`."""
    service_level: ServiceLevels | None = None
    """The share of requests that must be served, by type. Default: 99 % of each."""
    waive: tuple[Waiver, ...] | None = None
    """Checks that are measured and shown, but do not count towards the verdict. `service` stands
    for every service level. Default: none."""
    further_runs: Annotated[bool, Flag()] | None = None
    """Whether a check that the run leaves open may be decided by a longer run, and a peak of the
    load beyond the run by a run of its own. These runs change no table. With `false`, such a check
    is `not tested`. Default: true."""
    sweep: Sweep | None = None
    """Settings to vary. Each combination that is run is a point of the sweep. Default: no sweep."""
    defaulted: tuple[Annotated[str, Text(100, what="a key")], ...] | None = field(
        default=None, compare=False
    )
    """The omitted keys whose defaults depend on other settings. It is set automatically on loading,
    so that a sweep can recompute those values for each point. Default: none."""

    @property
    def digest(self) -> str:
        """Return the SHA-256 (hex) of every field, defaults included."""
        plain = to_plain(self)
        plain.pop("defaulted", None)  # A value means the same whether it was stated or not.
        text = json.dumps(plain, separators=(",", ":"), default=str)
        return hashlib.sha256(text.encode()).hexdigest()

    @property
    def computed_keys(self) -> tuple[str, ...]:
        """The keys that are not written with the scenario."""
        return ()

    @property
    def null_keys(self) -> tuple[str, ...]:
        """The dotted keys that are written as `null`, because they might be on if left out."""
        sections = filling.sections_of(self)
        return tuple(key for key in SWITCHES if filling.value_at(sections, key.split(".")) is None)

    @property
    def longest_timer_ns(self) -> int:
        """The longest timer after its back-off, which also stands in for linear increments."""
        base_ns = longest_ns = self.consensus.timer_base_ns
        if isinstance(self.protocol, TendermintSettings):
            parts = (self.protocol, *overrides_of(self.protocol))
            longest_ns = max([base_ns, *(ns for part in parts for ns in part.timeouts().values())])
        return longest_ns * self.consensus.longest_timer_ns // base_ns

    @property
    def deadline_ns(self) -> int:
        """The time within which a request counts as served in time."""
        return self.request_deadline_ns or DEADLINE_NS

    @property
    def gst_ns(self) -> int | None:
        """The global stabilisation time, if the scenario states one."""
        model = self.partial_synchrony
        return self.consensus.stable_from_ns if model is None else model.gst_ns

    @property
    def least_stake(self) -> int:
        """The stake that a validator needs to have any voting weight."""
        return self.ledger.min_stake if self.protocol.has_ledger else 1

    @property
    def quorum_adapts(self) -> bool:
        """Whether the quorum may move to another level during a run."""
        return self.protocol.has_quorum_levels and self.quorum.may_change

    @property
    def uses_backup_leaders(self) -> bool:
        """Whether each view has a backup leader, and a failed leader loses its next turns."""
        return self.protocol.has_backup_leaders and self.consensus.leader_reputation is not None

    def waives(self, check: str) -> bool:
        """Return whether a check, such as `service.messages`, is left out of the verdict."""
        return not {check, check.partition(".")[0]}.isdisjoint(self.waive or ())

    def service_level_ppm(self, check: str) -> int:
        """Return the share of requests that a check, such as `service.messages`, requires."""
        return (self.service_level or ServiceLevels()).of(check)

    @property
    def concessions(self) -> dict[str, int | None]:
        """The waived checks, with None, and those with another service level, with that in ppm."""
        levels = {name: self.service_level_ppm(name) for name in SERVICES if not self.waives(name)}
        stated = {name: ppm for name, ppm in levels.items() if ppm != DEFAULT_LEVEL_PPM}
        return {**dict.fromkeys(self.waive or ()), **stated}

    def to_yaml(self) -> str:
        """Return every field, defaults included, as YAML that loads to an equal scenario."""
        return yaml_text(to_plain(self))

    def own_rules(self) -> dict[str, OwnRule]:
        """Return the custom weight, quorum and fork rules that are stated, by their keys."""
        rules = {
            "weights.rule": self.weights.rule,
            "quorum.rule": self.quorum.rule,
            "consensus.fork_choice": self.consensus.fork_choice,
        }
        return {key: rule for key, rule in rules.items() if rule is not None}

    def alert_rules(self) -> tuple[AlertRule, ...]:
        """Return the alert rules that runs evaluate and that `export` writes."""
        interval_ns = block_interval_ns(self.consensus, self.protocol)
        return rules_in_force(self.alerts, interval_ns, self.quorum.levels_ppm)

    def late_items(self) -> dict[Path, str]:
        """Return the name of each item that a shortened run ends too early for, by its path."""
        if self.shortened_from_ns is None:
            return {}
        sections = filling.sections_of(self)
        values = dict(inside((), self))
        names = {}
        for path, _ in _broken_rules(sections | {"shortened_from": None}):
            item = path[: next((i + 1 for i, step in enumerate(path) if isinstance(step, int)), 2)]
            kind = getattr(values[item], "kind", "")
            names[item] = ".".join(map(str, item)) + (kind and f" ({kind})")
        return names

    def fallen_away(self) -> list[str]:
        """Return the names of the items that a shortened run ends too early for, such as
        `expect.2`."""
        return sorted(self.late_items().values())

    def plain_points(self) -> list[dict[str, Any]]:
        """Return the plain YAML values of each point, unchecked."""
        base = _base_of_points(self)
        return [_with_values(base, values)[0] for values in _values_by_point(self)]

    def points(self) -> tuple[Point, ...]:
        """Return one scenario for each point of the sweep, or this scenario if there is no sweep.

        The rules are not applied again. Raises ValueError if a point cannot be read, which cannot
        happen for a loaded scenario.
        """
        if self.sweep is None:
            return (Point(0, (), self),)
        points, wrong = checked_points(self, with_rules=False)
        if wrong:
            raise ValueError(f"point {wrong[0].point}: {wrong[0].findings}")
        return points


@dataclass(frozen=True, slots=True)
class Point:
    """One point of a sweep. `settings` has the path and the value, as text, of each varied
    setting."""

    index: int
    settings: tuple[tuple[str, str], ...]
    scenario: Scenario


class WrongPoint(NamedTuple):
    """A point of a sweep that is not valid. `paths` are those of the varied settings."""

    point: int
    paths: list[Path]
    findings: list[Finding]


_Checked: TypeAlias = tuple[tuple[Point, ...], list[WrongPoint]]
_LAST_CHECKED: list[tuple[Scenario, bool, _Checked]] = []
"""The sweep that was checked last, cached because one command asks for its points many times."""


def checked_points(scenario: Scenario, *, with_rules: bool = True) -> _Checked:
    """Return the valid points of a sweep, and the others with what is wrong with them.

    Only the sections that the sweep varies are read again. Raise QuantityError if the path of a
    setting leads nowhere.
    """
    for known, had_rules, checked in _LAST_CHECKED:
        # The API wraps the same settings in a subclass.
        is_same = all(getattr(known, f.name) is getattr(scenario, f.name) for f in fields(Scenario))
        if is_same and (had_rules or not with_rules):
            return checked
    assert scenario.sweep is not None
    rest = replace(scenario, sweep=None)
    points = []
    wrong = []
    varied = {path.partition(".")[0] for path, _ in scenario.sweep.axes}
    whole = _base_of_points(scenario)
    base = {key: section for key, section in whole.items() if key in varied}
    for index, values in enumerate(_values_by_point(scenario)):
        plain, paths = _with_values(base, values)
        if varied <= plain.keys():
            valid, findings = validate(plain, rest, with_rules=with_rules)
        else:  # The point leaves out a whole section, which `rest` would supply again.
            valid, findings = validate(_with_values(whole, values)[0], with_rules=with_rules)
        if valid is None:
            wrong.append(WrongPoint(index, paths, findings))
        else:
            texts = tuple((path, value_text(value)) for path, value in values.items())
            points.append(Point(index, texts, valid))
    checked = tuple(points), wrong
    _LAST_CHECKED[:] = [(scenario, with_rules, checked)]
    return checked


def _base_of_points(scenario: Scenario) -> dict[str, Any]:
    """Return the plain values that the points of a sweep change."""
    plain: dict[str, Any] = to_plain(replace(scenario, sweep=None))
    if scenario.sweep is not None:
        filling.leave_out_defaults(scenario, plain, [path for path, _ in scenario.sweep.axes])
    return plain


def _values_by_point(scenario: Scenario) -> list[dict[str, Any]]:
    sweep = scenario.sweep
    return [{}] if sweep is None else [values_at(sweep, ranks) for ranks in sweep.indices()]


def _with_values(
    base: dict[str, Any], values: Mapping[str, Any]
) -> tuple[dict[str, Any], list[Path]]:
    """Return a copy of plain values that is changed at some paths, and these paths."""
    plain = _copy_plain(base)
    for path, kind in values.items():
        *section, last = path.split(".")
        stale = stale_defaults(Scenario, base, section, kind, OF_KINDS) if last == "kind" else ()
        for key in stale:
            set_path(plain, ".".join([*section, key]), LEFT_OUT)
    paths = []
    for path, value in values.items():
        is_off = value == LEFT_OUT and path in SWITCHES
        paths.append(set_path(plain, path, None if is_off else _copy_plain(value)))
    return plain, paths


def _copy_plain(plain: Any) -> Any:
    """Copy the maps and lists of plain values; several times as fast as `copy.deepcopy`."""
    if isinstance(plain, dict):
        return {key: _copy_plain(value) for key, value in plain.items()}
    return [_copy_plain(item) for item in plain] if isinstance(plain, list) else plain


def validate(
    plain: Mapping[str, Any], rest: Scenario | None = None, *, with_rules: bool = True
) -> tuple[Scenario | None, list[Finding]]:
    """Return the scenario for plain YAML values, or None and everything that is wrong with them.

    If `rest` is given, it supplies the sections that `plain` lacks. Without the rules, each setting
    is checked only by itself, which is how a stored result is opened.
    """
    valid, findings = read_fields(Scenario, filling.with_required_keys(plain), rest)
    findings += complete_validators(plain, valid)
    filling.fill_defaults(plain, valid, rest)
    valid["schema"] = FORMAT
    if (respelled := with_defined_case(plain, valid)) != plain:
        return validate(respelled, rest, with_rules=with_rules)
    if with_rules:
        findings += _broken_rules(valid)
    if findings:
        return None, findings
    return Scenario(**{item.name: valid[yaml_key(item.name)] for item in fields(Scenario)}), []


def own_class_findings(scenario: Scenario) -> list[Finding]:
    """Apply the rules again, now that the user's faults and weight rule say what they do."""
    try:
        genesis_weights(scenario.validators, scenario.weights, ledger=scenario.ledger)
    except AuthorError as error:
        return [(("weights", "rule", "kind"), str(error))]
    valid = filling.sections_of(scenario)
    return _broken_rules(valid | {"faults": with_own_classes(scenario.faults)})


def _broken_rules(valid: Mapping[str, Any]) -> list[Finding]:
    """Return the findings of all rules. A shortened run is judged by its whole duration.

    A rule about the time that is really simulated needs `simulated` instead of `duration`.
    """
    from sim.scenario.rules.applied import broken_rules  # Stored results open without them.

    whole = dict(valid)
    if "duration" in valid:
        whole["simulated"] = valid["duration"]
    if valid.get("shortened_from") and "duration" in valid:
        whole["duration"] = max(valid["duration"], valid["shortened_from"])
    return broken_rules(whole)
