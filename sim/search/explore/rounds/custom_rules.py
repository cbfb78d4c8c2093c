"""The main protocol with a user's weight or quorum rule: its network, and what it then promises."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from sim.answers.errors import Unworkable
from sim.search.explore.rounds.execution import ScheduleExecution
from sim.search.explore.rounds.schedule import faulty_of, liars_of
from sim.search.explore.rounds.watched import CONFLICT, LIVELOCK, STANDSTILL

SEARCHED = ("weights", "quorum")
"""The sections whose rules are searched. A fork ends a search before any fork rule acts."""
EPOCH_BLOCKS = 3
"""The shortest epochs, since a rule is called when one ends."""


def searched_sections(custom: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of the sections with custom rules that a search follows.

    Raises Unworkable for a fork rule, which a search without a finding would seem to have checked.
    """
    if "consensus" in custom:
        raise Unworkable(
            "explore cannot test the fork rule in `consensus.fork_choice`, because it stops at the "
            "first fork, before that rule acts. Test it with `creto-sim fuzz --protocol FILE`, "
            "and remove the key to explore the rest of the scenario"
        )
    return {key: custom[key] for key in SEARCHED if key in custom}


def is_beyond_weights(execution: ScheduleExecution, broke: str) -> bool:
    """Return whether the faulty validators weigh too much for a violation to count.

    Weights and the quorum change with the epochs. A fork counts below a third of the weight,
    however low the quorum is, and a stall counts if the others can reach the quorum.
    """
    liars = {*liars_of(execution.schedule), *(me for me, n in execution.nodes.items() if n.liar)}
    faulty = faulty_of(execution.schedule)
    for epoch in (node.core.chain.epoch for node in execution.nodes.values() if not node.liar):
        weights, total = epoch.weights.weights, epoch.weights.total
        if broke == CONFLICT and 3 * sum(weights[me] for me in liars) >= total:
            return True
        left = total - sum(weights[me] for me in faulty)
        if broke in (STANDSTILL, LIVELOCK) and left < epoch.quorum:
            return True
    return False
