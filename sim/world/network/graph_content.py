"""The nodes and links of a graph file."""

from __future__ import annotations

from typing import NamedTuple, TypeAlias

STAKE_UNITS = 10**9
"""Stakes are read in billionths."""
Attributes: TypeAlias = dict[str, int]
Links: TypeAlias = dict[tuple[str, str], Attributes]


class GraphContent(NamedTuple):
    """The nodes in their order, their names by id, the directed links, and how they were read."""

    nodes: dict[str, Attributes]
    ids: dict[str, str]
    links: Links
    has_direct_paths: bool
    account: tuple[str, ...]
    is_whole: bool = False
    """Whether the file is an edge list that holds nothing else."""
