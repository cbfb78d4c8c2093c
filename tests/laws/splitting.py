"""How an attacker is written down does not matter: in two entries, or as many identities.

Free draws seldom give attackers enough weight. These laws therefore keep only the chain and the
network of a scenario, and add an attacker of their own.
"""

from __future__ import annotations

from dataclasses import replace

from sim.search.draws import Rng, Settings, time_text
from tests.laws.case import Case
from tests.laws.draft import Draft
from tests.laws.lawbook import Claims, law

_KEPT = ("name", "seed", "protocol", "consensus", "network", "signatures", "quorum")
_BY_STAKE = {"stake": "100 %", "reputation": "0 %", "uptime": "0 %", "cap": "100 %"}
_DIRECT = {"kind": "star"}
_HONEST = 4
_UNITS = 3
"""The stake of each validator. It is so small that a lost remainder weakens the attacker."""
_ATTACKS = (
    {"kind": "twins"},
    {"kind": "twins", "balanced": True},
    {"kind": "twins", "sides": [{"ids": [0, 1]}, {"ids": [2, 3]}]},
    {"kind": "silent"},
    {"kind": "withhold", "what": ["votes"]},
    {"kind": "message_rules", "rules": [{"action": "drop"}]},
)


def _calm(case: Case, count: int) -> Draft:
    """Return a scenario's chain and network, with `count` equal validators and nothing else."""
    draft = case.draft
    settings = {key: draft.settings[key] for key in _KEPT if key in draft.settings}
    network = settings.get("network", {})
    settings["network"] = {key: value for key, value in network.items() if key != "rules"}
    stake = {"kind": "equal", "amount": _UNITS}
    settings["validators"] = {"count": count, "placement": draft.regions, "stake": stake}
    if "protocol" not in settings:
        block_time = {"block_time": time} if (time := draft.get("ledger.block_time")) else {}
        settings |= {"weights": _BY_STAKE, "ledger": {"min_stake": 1, **block_time}}
    return replace(draft, settings=settings | {"duration": "3 s"})


def _with_consensus(draft: Draft, **settings: object) -> Draft:
    return draft.having(consensus=draft.settings["consensus"] | settings)


def _harm(case: Case) -> set[str]:
    """Return which of a fork and a halt a run had."""
    monitors = {violation.monitor for violation in case.probe.violations}
    found = {"fork"} if "agreement" in monitors else set()
    return found | ({"halt"} if case.metrics["halted_since_ns"] is not None else set())


def _keeps_harm(case: Case, whole: Draft, split: Draft) -> Claims:
    """Require that the `split` scenario has the fork of the `whole` one, or else its halt."""
    harm = _harm(case.edited("whole", whole))
    if not harm:
        return
    worst = "fork" if "fork" in harm else "halt"
    case.counts[f"splits of an attacker that causes a {worst}"] += 1
    other = case.edited("split", split)
    yield worst in _harm(other), f"{other.file} lacks the {worst} of the folder `whole` beside it"


def _is_program(case: Case) -> bool:
    """Return whether the validators run an external program, which has its own quorums."""
    return case.draft.get("protocol.kind") == "program"


@law(3)
def splitting_an_attack_keeps_its_fork_or_halt(case: Case, rng: Rng) -> Claims:
    """Three of seven validators do the same harm in two entries as in one."""
    if _is_program(case):
        return
    attackers = [_HONEST, _HONEST + 1, _HONEST + 2]
    attack = rng.pick(_ATTACKS) | {"start": time_text(rng.pick((0, 0, 500)))}
    first = rng.some(attackers, 1, 2)
    second = [each for each in attackers if each not in first]
    calm = _calm(case, _HONEST + len(attackers))
    if calm.get("consensus.dissemination.graph"):
        # The graph was drawn for another number of validators.
        calm = _with_consensus(calm, dissemination=_DIRECT)

    def by(*groups: list[int]) -> Draft:
        return calm.having(adversaries=[attack | {"nodes": {"ids": ids}} for ids in groups])

    yield from _keeps_harm(case, by(attackers), by(first, second))


@law(3)
def splitting_a_stake_keeps_its_fork_or_halt(case: Case, rng: Rng) -> Claims:
    """If weight is stake, a share does the same harm in several identities as in one."""
    if _is_program(case):
        return
    attack = rng.pick(({"kind": "silent"}, {"kind": "twins", "balanced": True}))
    is_silent = attack["kind"] == "silent"
    # Under Twins, newcomers would begin at another time if more of them had to register.
    may_register = is_silent and "protocol" not in case.draft.settings
    is_seated = not may_register or rng.flip(50)
    stake = f"{rng.pick((35, 36, 40))} %"

    def by(identities: int, duration: str) -> Draft:
        nodes: Settings = {"stake": stake, "identities": identities, "seated": is_seated}
        # Seated identities replace validators, and the honest ones must stay the same.
        calm = _calm(case, _HONEST + (identities if is_seated else 0))
        # Where peers relay blocks, each identity is also a relay, and so changes the paths.
        calm = _with_consensus(calm, dissemination=_DIRECT)
        if not is_seated:
            calm = _with_consensus(calm, epoch_blocks=6)
        return calm.having(adversaries=[attack | {"nodes": nodes}], duration=duration)

    # Other identities draw other leaders, so the harm may come later.
    yield from _keeps_harm(case, by(1, "3 s"), by(rng.whole(2, 4), "12 s"))
