"""What people call the validators and the places of a scenario.

Tables and scenarios identify a validator by its number, and a place from a file by its coordinates.
Sentences, pictures and pages ask this module instead, so that they use the user's own words. These
are plain text, which each page or figure must escape.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from functools import cached_property

from sim.scenario.geography import peer_source, peers_of
from sim.scenario.model import Scenario
from sim.scenario.sections.validators import DEALT_STAKES
from sim.scenario.stakes import genesis_stakes
from sim.scenario.sybils import groups_of, seats_taken
from sim.settings.labels import ids_with_labels
from sim.settings.quantities import plural
from sim.settings.selection import WithLabel
from sim.world.network.graphs import GraphFile
from sim.world.network.regions import point_of

_MOST_LISTED = 3
"""A sentence names at most this many validators, and counts more."""


class Names:
    """The names of a scenario's validators, from its file of validators or its graph of peers."""

    def __init__(self, scenario: Scenario) -> None:
        self._scenario = scenario

    def own(self, node: int) -> str:
        """Return the name of a validator, or an empty text if it has only a number."""
        return self.by_number.get(node, "")

    def short(self, node: int) -> str:
        """Return the name of a validator for a cell or an axis, or else its number."""
        return self.own(node) or str(node)

    def cited(self, node: int) -> str:
        """Return a validator for a list in a sentence: “alder”, or 3."""
        return cited(node, self.by_number)

    def validator(self, node: int) -> str:
        """Return a validator for a sentence: validator “alder”, or validator 3."""
        return f"validator {self.cited(node)}"

    def several(self, nodes: Sequence[int]) -> str:
        """Count some validators, and add the label that selected them or their few names."""
        count = plural(len(nodes), "validator")
        if label := self._selecting_label(nodes):
            return f"{count} of {label}"
        if 0 < len(nodes) <= _MOST_LISTED and all(map(self.own, nodes)):
            return f"{count} ({', '.join(map(self.cited, nodes))})"
        return count

    @cached_property
    def by_number(self) -> dict[int, str]:
        """The name of each validator that has one. A name that several share gets the number."""
        given = {
            node: " ".join(name.split())
            for node, name in enumerate(self._given_names())
            if name.strip() not in ("", str(node)) and node not in self._replaced_seats
        }
        uses = Counter(given.values())
        return {node: f"{name} #{node}" if uses[name] > 1 else name for node, name in given.items()}

    def _given_names(self) -> Sequence[str]:
        """Return the validators' names by id, from the `name` label or else the peer graph."""
        validators = self._scenario.validators
        how = self._scenario.consensus.dissemination
        if "name" in validators.labels or not isinstance(peer_source(how), GraphFile):
            return validators.labels.get("name", ())
        peers = peers_of(how, validators)
        assert peers is not None
        return [str(peers.nodes[node]["name"]) for node in range(len(peers))]

    @cached_property
    def _replaced_seats(self) -> frozenset[int]:
        """The seats that an attacker's identities may hold. Their owners did not attack."""
        validators = self._scenario.validators
        groups = groups_of(self._scenario.adversaries)
        if not (seats := sum(group.identities for group in groups if group.seated)):
            return frozenset()
        if isinstance(validators.stake, DEALT_STAKES):
            return frozenset(range(validators.count))  # The seed decides which are taken.
        return frozenset(seats_taken(genesis_stakes(validators), seats))

    def _selecting_label(self, nodes: Sequence[int]) -> str:
        """Return the labels by which a fault or an attack selects exactly these validators."""
        scenario = self._scenario
        if self._replaced_seats.intersection(nodes):
            return ""
        for entry in (*scenario.faults, *scenario.adversaries):
            selection = getattr(entry, "nodes", None)
            if not isinstance(selection, WithLabel) or "name" in dict(selection.label):
                continue
            if ids_with_labels(selection.label, scenario.validators.labels) == sorted(nodes):
                return " and ".join(
                    f"{label} {' or '.join(f'“{value}”' for value in values)}"
                    for label, values in selection.label
                )
        return ""


def cited(node: int, names: Mapping[int, str]) -> str:
    """Return a validator's name in quotation marks, or else its number."""
    return f"“{name}”" if (name := names.get(node)) else str(node)


def place_text(site: str) -> str:
    """Return a region or a zone without the coordinates that follow the name from a file."""
    region, slash, zone = site.partition("/")
    point = point_of(region)
    return f"{point.city}{slash}{zone}" if point and point.city else site


def place_texts(sites: Iterable[str]) -> dict[str, str]:
    """Return the `place_text` of each site. Sites that share a name keep their coordinates."""
    texts = {site: place_text(site) for site in sites}
    uses = Counter(texts.values())
    return {site: text if uses[text] == 1 else site for site, text in texts.items()}
