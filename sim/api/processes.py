"""Users' own SimPy processes in a run, and the read-only view of the network that they get.

A process observes the network and cannot change it, so a run has the same digests with and without
its processes, and its stored scenario is enough to repeat it.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Sequence
from typing import Any, NamedTuple, TypeAlias

import simpy

from sim.engine.build import Replicate
from sim.engine.lifecycle.checkpoints import warn_of_no_checkpoints
from sim.engine.run import ReplicateIndex
from sim.protocol.types import Block


class Commit(NamedTuple):
    """A block that a quorum has committed at `time_ns`, with its number of `transactions`."""

    time_ns: int
    height: int
    proposer: int
    transactions: int


class Network:
    """A read-only view of the simulated network for custom SimPy processes."""

    def __init__(self, place: ReplicateIndex, world: Replicate) -> None:
        self._place = place
        self._replicate = world
        self._stores: list[simpy.Store] = []
        world.chain_rows.first_commits.append(self._on_commit)

    @property
    def point(self) -> int:
        """The current sweep point; 0 without a sweep."""
        return self._place.point

    @property
    def replicate(self) -> int:
        """The current replicate number."""
        return self._place.replicate

    @property
    def blocks_committed(self) -> int:
        """The number of blocks that a quorum has committed so far."""
        return self._replicate.chain_rows.blocks_committed

    @property
    def transactions_committed(self) -> int:
        """The number of transactions in those blocks, each counted once."""
        return self._replicate.chain_rows.transactions_committed

    @property
    def validators_up(self) -> tuple[int, ...]:
        """The ids of the validators that are running now."""
        return tuple(node.id for node in self._replicate.nodes if node.up)

    def commits(self) -> simpy.Store:
        """Return a new SimPy store that receives each block that a quorum commits from now on.

        An item has the attributes `time_ns`, `height`, `proposer` and `transactions`.
        """
        self._stores.append(simpy.Store(self._replicate.env))
        return self._stores[-1]

    def _on_commit(self, block: Block, now_ns: int) -> None:
        """Put a `Commit` event for the block into every subscribed SimPy store."""
        transactions = sum(ref.tx_count for ref in block.payload)
        height = self._replicate.chain_rows.blocks.height_of(block)
        for store in self._stores:
            store.put(Commit(now_ns, height, block.proposer, transactions))


Process: TypeAlias = Callable[[simpy.Environment, Network], Generator[simpy.Event, Any, Any]]


def starter(processes: Sequence[Process]) -> Callable[[ReplicateIndex, Replicate], None] | None:
    """Return the function that starts the processes in a replicate, or None if there are none."""
    usage = "`processes` takes a list of generator functions with the arguments (env, network)"
    if not isinstance(processes, Sequence) or not all(map(callable, processes)):
        raise TypeError(usage)
    if processes:
        warn_of_no_checkpoints("the run has custom SimPy processes")

    def start(place: ReplicateIndex, replicate: Replicate) -> None:
        network = Network(place, replicate)
        for process in processes:
            generator = process(replicate.env, network)
            if not isinstance(generator, Generator):
                raise TypeError(f"{usage}; {getattr(process, '__name__', process)} does not yield")
            replicate.env.process(generator)

    return start if processes else None
