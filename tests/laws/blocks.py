"""Laws of blocks: they keep the limits and the options that the scenario states."""

from __future__ import annotations

from sim.search.draws import Rng
from tests.laws.case import Case
from tests.laws.lawbook import Claims, law


@law()
def no_block_exceeds_its_size(case: Case, rng: Rng) -> Claims:
    """No committed block has more bytes of transactions than `consensus.max_block_size`."""
    if most := case.scenario.consensus.max_block_size_bytes:
        blocks = case.table("blocks").filter(status="committed")
        for height, size in blocks.select("height", "payload_bytes").iter_rows():
            yield size <= most, f"block {height} has {size:,} B, and the limit is {most:,} B"


@law()
def no_block_is_empty_without_empty_blocks(case: Case, rng: Rng) -> Claims:
    """An honest primary of PBFT with `empty_blocks: false` proposes only with transactions."""
    if case.draft.get("protocol.empty_blocks") is False and not case.scenario.adversaries:
        for height, count in case.table("blocks").select("height", "transactions").iter_rows():
            yield count > 0, f"block {height} is empty"
