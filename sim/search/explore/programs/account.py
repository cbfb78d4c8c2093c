"""Tell how a program came to a finding: the faults, and its messages by their own labels."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field

from sim.engine.programs.core import WRITE_NS, ProgramValidator
from sim.engine.programs.wire import Json
from sim.escapes import printable
from sim.search.draws import Settings
from sim.search.explore.programs.trials import ProgramFinding, run_trial
from sim.settings.quantities import DURATION

_MOST_MESSAGES = 24
_DATA_COLUMNS = 60
_ON_LINKS = {
    "link_loss": ("lost", ""),
    "link_delay": ("delayed", " by {amount}"),
    "link_reordering": ("reordered", " within {within}"),
    "link_duplication": ("duplicated", ""),
}
"""What each fault of links does to messages, and by how much."""
Line = tuple[int, str]
"""A time in nanoseconds, and what happened then."""


@dataclass(slots=True)
class _Action:
    """An effect other than a timer, with its time and its validator."""

    time_ns: int
    who: str
    life: int
    """How often the validator has started. What it repeats after a restart is told again."""
    effect: Json = field(repr=False)

    def __str__(self) -> str:
        get = self.effect.get
        if get("do") == "persist":
            return f"wrote `{self.effect['name'][:_DATA_COLUMNS]}`"
        if get("do") == "commit":
            return f"committed `{self.effect['data'][:_DATA_COLUMNS]}` at height {get('height')}"
        labels = [f"{name} {get(name)}" for name in ("height", "view") if get(name)]
        sent = f"sent {get('kind', 'a message')}"
        return f"{sent} ({', '.join(labels)})" if labels else sent


def trace_finding(plain: Settings) -> tuple[ProgramFinding | None, list[Line]]:
    """Run a scenario, and return its finding with the events that led there."""
    actions = list[_Action]()
    lives = Counter[str]()

    def listen(program: ProgramValidator, event: Json, effects: list[Json]) -> None:
        name = f"{program.me}{' (twin)' * program.copy}"
        lives[name] += event["event"] == "start"
        done = [each for each in effects if each["do"] != "timer"]
        actions.extend(_Action(event["now"], name, lives[name], each) for each in done)

    if (found := run_trial(plain, lambda replicate: listen)) is None:
        return None, []
    actions = [each for each in actions if each.time_ns <= found.time_ns]
    lines = [line for fault in plain.get("faults", ()) for line in _fault(fault, actions)]
    for attack in plain.get("adversaries", ()):
        sides = " | ".join(_ids(side) for side in attack.get("sides", ())) or "two random halves"
        again = f", reshuffled every {attack['turn']}" if "turn" in attack else ""
        lines.append(
            (
                0,
                f"{_ids(attack['nodes'])} ran as twins, one instance in each of {sides}{again}",
            )
        )
    lines += _messages(actions, found.height)
    commits = [each for each in actions if each.effect["do"] == "commit" and " " not in each.who]
    at_height = [each for each in commits if each.effect["height"] == found.height]
    lines += _merge_actions(at_height if found.height else commits[-1:])
    lines = [(time_ns, printable(text)) for time_ns, text in lines if time_ns <= found.time_ns]
    return found, sorted(lines, key=lambda line: line[0])


def _ids(group: Settings) -> str:
    return ", ".join(map(str, group["ids"]))


def _fault(fault: Settings, actions: list[_Action]) -> list[Line]:
    at_ns = DURATION.parse(fault.get("at", "0 s"))
    if fault["kind"] == "crash":
        who = _ids(fault["nodes"])
        recent = [e for e in actions if e.who == who and at_ns - WRITE_NS < e.time_ns < at_ns]
        done = " and ".join(list(dict.fromkeys(map(str, recent)))[-2:])
        began = f"{who} crashed right after it {done}" if done else f"{who} crashed"
        ended = f"{who} restarted"
    elif fault["kind"] in _ON_LINKS:
        share = fault.get("probability", "100 %")
        some = "" if share == "100 %" else f"{share} of the "
        fate, amount = _ON_LINKS[fault["kind"]]
        began = f"{some}messages {_links(fault)} were {fate}{amount.format_map(fault)}"
        ended = f"messages {_links(fault)} were no longer {fate}"
    else:
        groups = " | ".join(map(_ids, fault["groups"]))
        how = "could not send to" if fault.get("one_way") else "was partitioned from"
        began = f"{groups} {how} the others"
        ended = f"{groups} could reach the others again"
    return [
        (at_ns, began),
        *([(DURATION.parse(fault["until"]), ended)] if "until" in fault else []),
    ]


def _links(fault: Settings) -> str:
    if "between" in fault:
        return f"between {' and '.join(map(_ids, fault['between']))}"
    return " ".join(f"{end} {_ids(fault[end])}" for end in ("from", "to") if end in fault)


def _messages(actions: list[_Action], height: int) -> list[Line]:
    """Return when each validator first sent each label, at the height of a fork if there is one."""
    sent = [each for each in actions if each.effect["do"] in ("send", "broadcast")]
    concerned = [each for each in sent if not height or each.effect.get("height", 0) in (0, height)]
    return _merge_actions(concerned)[-_MOST_MESSAGES:]


def _merge_actions(actions: list[_Action]) -> list[Line]:
    """Return one line for the validators that did the same one after the other, without repeats."""
    firsts: dict[tuple[str, int, str], int] = {}
    for action in actions:
        firsts.setdefault((action.who, action.life, str(action)), action.time_ns)
    groups: list[tuple[int, list[str], str]] = []
    for (who, _, text), time_ns in firsts.items():
        if groups and groups[-1][2] == text and text.startswith("sent"):
            groups[-1][1].append(who)
        else:
            groups.append((time_ns, [who], text))
    return [(time_ns, f"{', '.join(names)} {text}") for time_ns, names, text in groups]
