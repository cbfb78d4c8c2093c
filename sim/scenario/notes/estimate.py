"""Estimates the CPU time and memory of a run before it starts.

The lower bound on memory is strict, so a scenario that it refuses could not have run. The other
estimates are only advice, except that `view_s` sizes disks and converts a retention to blocks.
"""

from __future__ import annotations

import os
import sys
import typing
from dataclasses import replace
from functools import cache
from math import log, log2

import numpy as np

from sim.compiled import toolchain
from sim.compiled.cache import SWITCH
from sim.compiled.finder import core
from sim.scenario.geography import mean_round_trip_ns, peers_of
from sim.scenario.hardware import hardware_of
from sim.scenario.kernel_choice import lacks_kernels, takes_sources
from sim.scenario.model import Scenario
from sim.scenario.notes.cpu_time import (
    FEWEST_RERUNS,
    KERNELS_S,
    RERUNS_S,
    START_S,
    ChainPace,
    agents_requests,
    cpu_cost,
    is_dag,
    machine_factor,
    voting_rounds,
)
from sim.scenario.notes.offered import offered_requests, online_share
from sim.scenario.sections import protocols
from sim.scenario.sections.dissemination import Coded, Mesh
from sim.shortages import address_space_bytes
from sim.world.agents.directory_settings import AgentNodes
from sim.world.crypto import schemes
from sim.world.crypto.costs import load_costs
from sim.world.memory import machine_memory_bytes
from sim.world.network.tcp import SEGMENT_BYTES

PROCESS_BYTES = 160 << 20
"""Memory of Python with the libraries of a run: 165 to 190 MiB resident (CPython 3.11, x86-64)."""


@cache
def agent_bytes() -> int:
    """Return the bytes of one agent: the widths of all columns of the population."""
    from sim.world.agents.population import Population

    total = 0
    for hint in typing.get_type_hints(Population).values():
        # `NDArray[T]` has the argument T from NumPy 2.5 on, and (shape, dtype[T]) before.
        scalar = hint
        while arguments := typing.get_args(scalar):
            scalar = arguments[-1]
        if isinstance(scalar, type) and issubclass(scalar, np.generic):
            total += np.dtype(scalar).itemsize
    return total


def least_memory_bytes(scenario: Scenario) -> int:
    """Return a lower bound on the memory of a run: that of the process and of its agents.

    Messages in flight, validators and tables need more. They are bounded, and far smaller than the
    agents at the sizes where memory runs out.
    """
    agents = 0 if scenario.agents is None else scenario.agents.count
    return PROCESS_BYTES + agents * agent_bytes()


def memory_shortage(scenario: Scenario, available_bytes: int) -> str | None:
    """Return why no run of `scenario` fits into `available_bytes`, None if one does."""
    largest = max((point.scenario for point in scenario.points()), key=least_memory_bytes)
    needed = least_memory_bytes(largest)
    if needed <= available_bytes:
        return None
    agents = 0 if largest.agents is None else largest.agents.count
    return (
        f"agents.count: {agents:,} agents need at least {needed / 2**30:.1f} GiB, but this "
        f"machine has {available_bytes / 2**30:.1f} GiB: simulate fewer agents, or use a larger "
        "machine"
    )


# -- estimates ------------------------------------------------------------------------------------

_REAL_VIEW = 1.5
"""How many times as long as `view_s` a view without a minimum interval takes. A quorum is further
away than the mean validator, and blocks also carry late votes."""
_PAIR_BYTES = 75
"""Bytes for a pair of validators."""
_COPY_BYTES = 300
"""Bytes for a message in flight."""
_BLOCK_BYTES = 1_000
"""Bytes for a block that one validator keeps."""
_KERNELS_BYTES = 215 << 20
"""Bytes for the compiled agent kernels. This and the next two figures are fitted to runs of 100,000
to 10 million agents, from 3 s to an hour."""
_AGENT_BYTES = 80
"""Bytes for an agent with its tables."""
_RATE_BYTES = 100
"""Bytes for one request per second."""
_NODE_BYTES = 190
"""Further bytes for an agent that is a node of the DHT."""
_RECORD_BYTES = 36
_REPLICA_BYTES = 4
"""Bytes for a record in the DHT, and for each of its replicas."""
_ROWS_BYTES = 100 << 20
"""Bytes of the recorder's buffers when they are full."""
_REQUEST_ROWS_BYTES = 10
"""What each request adds to the buffers until then."""
_STORED_BYTES = 48
_NS = 1e9
_MAPPED_BYTES = 256 << 20
"""The address space that libraries take beyond the memory in use."""
_FAR_ABOVE = 1.5
_LONG_S = 10
_WORTH_SAVING_S = 30
_WORTH_SAVING_SHARE = 0.25
_TIMES = {"s": 1, "min": 60, "h": 3_600, "d": 86_400}
_SIZES = {"MiB": 2**20, "GiB": 2**30}


class Estimate(typing.NamedTuple):
    """CPU time and peak memory of one replicate; see `cpu_time` for what is left out."""

    compiled_s: float
    interpreted_s: float
    memory_bytes: float

    @property
    def cpu_s(self) -> float:
        """The CPU time with this process's validator code, whether interpreted or compiled."""
        return self.interpreted_s if core() == "interpreted" else self.compiled_s


def _round_trip_s(scenario: Scenario) -> float:
    """Return the mean round trip between two validators."""
    homes = scenario.validators.placement.each(scenario.validators.count)
    return mean_round_trip_ns(scenario.network, homes) / _NS


def view_s(scenario: Scenario) -> float:
    """Return about how long a view takes: a certificate goes out to a quorum, votes come back."""
    n = scenario.validators.count
    network = scenario.network
    consensus = scenario.consensus
    if isinstance(scenario.protocol, protocols.StreamletSettings):
        return consensus.timer_base_ns / _NS
    costs = load_costs(scenario.crypto.costs, scenario.crypto.suite)
    sizes, costs, _ = schemes.sizes_and_costs(scenario.signatures, costs)
    spread = consensus.dissemination
    hardware = hardware_of(network, scenario.validators)
    typical = sorted(hardware, key=lambda each: each.bandwidth_bits_per_s)[n // 2]
    quorum = 0.67 * n
    lane = typical.bandwidth_bits_per_s * network.consensus_share_ppm / 1e6
    fanout = getattr(spread, "fanout", None)
    copies = fanout * log(n, fanout) if fanout else quorum
    # A view carries the leader's signature, the vote that answers it, and the certificate.
    bare = sizes.aggregated or scenario.protocol.kind in ("pbft", "tendermint", "mysticeti")
    signatures = 2 + (0 if bare else quorum)
    if isinstance(spread, Coded):
        # The leader sends all chunks, and then each relay its own to a share of the validators.
        chunks = spread.chunks * spread.slices_of(int(signatures * sizes.signature))
        relays = min(n, chunks)
        proofs = chunks if spread.signs_slices(scenario.protocol.kind) else relays
        copies = 1 + n / relays * spread.needed / spread.chunks
        signatures = proofs + signatures * spread.chunks / spread.needed
    sending_s = copies * signatures * sizes.signature * 8 / lane
    # The collector verifies the votes on all its workers, and then each voter the certificate.
    shared = 1 / typical.consensus_workers
    alone = shared if bare or scenario.validators.parallel_verification else 1
    verifying = quorum * costs.verify_ns * (shared + alone)
    signing = 2 * (costs.sign_ns(1 << 63) + scenario.validators.fsync_ns)
    trips = 1 + _slow_start_trips(scenario, signatures * sizes.signature)
    taken_s = trips * _round_trip_s(scenario) + sending_s + (signing + verifying) / _NS
    return max(taken_s, consensus.min_block_interval_ns / _NS)


def _slow_start_trips(scenario: Scenario, size_bytes: float) -> int:
    """Return the further round trips that a proposal takes on connections that have been idle."""
    tcp = scenario.network.connections
    if tcp is None or tcp.slow_start is None or tcp.congestion_control == "bbr":
        return 0
    if not tcp.slow_start.after_idle or isinstance(scenario.consensus.dissemination, Coded | Mesh):
        return 0
    first_bytes = tcp.streams * tcp.slow_start.initial_window * SEGMENT_BYTES
    return int(log2(1 + size_bytes / first_bytes))


def usual_view_s(scenario: Scenario) -> float:
    """Return about how long a view takes in a run without faults, which is longer than `view_s`."""
    return scenario.duration_ns / _NS / _pace(scenario).views


def _pace(scenario: Scenario) -> ChainPace:
    """Return how fast the chain of a scenario goes without faults."""
    consensus = scenario.consensus
    spread = consensus.dissemination
    n = scenario.validators.count
    peers = peers_of(spread, scenario.validators)
    edges = 0 if peers is None else peers.size()
    waits_s = 0.0
    timer_ns = consensus.timer_base_ns
    if isinstance(spread, Mesh):
        fanout = spread.fanout or max(2, edges // n)
        spread = replace(spread, fanout=fanout)
        waits_s += log(n, fanout) * (spread.poll_ns + spread.flush_ns) / _NS
    if isinstance(scenario.protocol, protocols.TendermintSettings):
        waits_s += (scenario.protocol.commit_wait_ns or 0) / _NS
        timer_ns = scenario.protocol.timeout_propose_ns or timer_ns
    unpaced = replace(consensus, min_block_interval_ns=0, dissemination=spread)
    least_s = view_s(replace(scenario, consensus=unpaced))
    taken_s = max(_REAL_VIEW * least_s + waits_s, consensus.min_block_interval_ns / _NS)
    is_too_slow = least_s > timer_ns / _NS
    return ChainPace(
        views=scenario.duration_ns / _NS / taken_s,
        timeouts=scenario.duration_ns // timer_ns if is_too_slow else 0,
        round_trip_s=_round_trip_s(scenario),
        least_view_s=least_s,
        edges=edges,
    )


def estimate(scenario: Scenario) -> Estimate:
    """Estimate the resources that one replicate of a scenario without a sweep needs."""
    pace = _pace(scenario)
    return Estimate(*cpu_cost(scenario, pace), _memory_bytes(scenario, pace))


def _memory_bytes(scenario: Scenario, pace: ChainPace) -> float:
    """Estimate the peak memory of simulating one replicate."""
    n = scenario.validators.count
    kept_blocks = scenario.consensus.store_blocks
    seconds = scenario.duration_ns / _NS
    rounds = voting_rounds(scenario, pace) + pace.timeouts
    memory = PROCESS_BYTES + n * n * (_PAIR_BYTES + min(rounds, 1) * _COPY_BYTES)
    memory += min(pace.views, kept_blocks) * n * _BLOCK_BYTES
    if is_dag(scenario):
        memory += min(2 * pace.views, kept_blocks) * n * n * _COPY_BYTES
    if (agents := scenario.agents) is not None:
        sent = agents_requests(scenario)
        memory += _KERNELS_BYTES + agents.count * _AGENT_BYTES + sent / seconds * _RATE_BYTES
        memory += min(_ROWS_BYTES, sent * _REQUEST_ROWS_BYTES)
        if isinstance(getattr(agents.directory.routing, "nodes", None), AgentNodes):
            memory += agents.count * _NODE_BYTES
        if agents.directory.routing.kind != "one_hop":
            slots = agents.directory.replica_slots(len({*scenario.validators.regions()}))
            memory += agents.count * (_RECORD_BYTES + slots * _REPLICA_BYTES)
        kept_s = min(seconds, agents.store.ttl_ns / _NS or seconds)
        each = offered_requests(scenario).get("messages", 0) / agents.count * kept_s / seconds
        away = agents.count * (1 - online_share(agents))
        memory += away * min(each, agents.store.messages_per_agent) * _STORED_BYTES
    return memory


def compile_advice(*scenarios: Scenario, times: int = 1) -> str | None:
    """Return a line that recommends compiling, if that would save much of the work ahead.

    That work is all points and replicates of the scenarios, repeated `times` times. An installer
    hides a build's warnings, so any long work also names the tools that this machine lacks.
    """
    if core() != "interpreted" or os.environ.get(SWITCH) == "0" or sys.platform == "win32":
        return None
    each = [(estimate(p.scenario), s.replicates * times) for s in scenarios for p in s.points()]
    now_s = sum(one.interpreted_s * runs for one, runs in each)
    then_s = sum(one.compiled_s * runs for one, runs in each)
    if now_s > _LONG_S and (lacking := toolchain.missing()):
        return (
            f"the validators run interpreted, which is slower, because this machine lacks "
            f"{lacking}: install that, and then run `creto-sim compile`"
        )
    if now_s - then_s <= max(_WORTH_SAVING_S, _WORTH_SAVING_SHARE * now_s):
        return None
    gain = round(now_s / then_s, 1 if now_s < 2 * then_s else 0)
    return f"run `creto-sim compile` once to make this about {gain:g} times as fast"


def memory_excess(scenario: Scenario) -> str | None:
    """Return why a run will probably not fit into this machine's memory; None if it may.

    The estimate can be off by a third, so only one far above the machine's memory counts. A limit
    of the address space gets no such allowance, because some libraries abort when they reach it.
    """
    needed = max(estimate(point.scenario).memory_bytes for point in scenario.points())
    fewer = "validators" if scenario.agents is None else "agents, requests or validators"
    if (limit := address_space_bytes()) and needed + _MAPPED_BYTES > limit:
        return (
            f"this run needs roughly {_rough(needed + _MAPPED_BYTES, _SIZES)} of virtual memory, "
            f"but `ulimit` allows {_rough(limit, _SIZES)}: simulate fewer {fewer}, or raise it"
        )
    available_bytes = machine_memory_bytes()
    if needed <= _FAR_ABOVE * available_bytes:
        return None
    return (
        f"this run needs roughly {_rough(needed, _SIZES)} of memory, but this machine has "
        f"{_rough(available_bytes, _SIZES)}: simulate fewer {fewer}, or use a larger machine"
    )


def total_cpu_s(*scenarios: Scenario) -> float:
    """Estimate the CPU time of all points and replicates of some scenarios."""
    return sum(
        estimate(point.scenario).cpu_s * scenario.replicates
        for scenario in scenarios
        for point in scenario.points()
    )


def cpu_text(cpu_s: float) -> str:
    """Write a nominal CPU time as it will be on this machine, such as `4 min of CPU`."""
    return f"{_time_text(cpu_s)} of CPU"


def _time_text(cpu_s: float) -> str:
    return _rough(max(1, cpu_s * machine_factor()), _TIMES)


def estimate_text(scenario: Scenario) -> str:
    """Describe the CPU time of the whole command, its peak memory, and the signature costs."""
    points = [point.scenario for point in scenario.points()]
    each = [estimate(point) for point in points]
    cpu_s = START_S + sum(one.cpu_s for one in each) * scenario.replicates
    extras = ""
    if lacks_kernels(points[0]) and not takes_sources(points[0]):
        extras += f", plus {_time_text(KERNELS_S)} to compile kernels once"
    has_suspects = any(point.faults or point.adversaries for point in points)
    if has_suspects and FEWEST_RERUNS * min(one.cpu_s for one in each) <= RERUNS_S:
        extras += f", plus up to {_time_text(RERUNS_S)} for diagnosis"
    memory = max(one.memory_bytes for one in each)
    available = machine_memory_bytes()
    over = f" (this machine has only {_rough(available, _SIZES)})" if memory > available else ""
    suites = dict.fromkeys(map(_signer, points))
    return (
        f"needs roughly {cpu_text(cpu_s)} and {_rough(memory, _SIZES)}{over}{extras}; "
        f"signature costs: {' and '.join(suites)}"
    )


def _signer(scenario: Scenario) -> str:
    """Return the scheme or the suite whose costs validators are charged."""
    process = scenario.validators.process
    if process and (process.sign_ns, process.verify_ns) != (None, None):
        return "validators.process"
    if scenario.signatures and schemes.figures_of(scenario.signatures):
        return scenario.signatures.kind
    return load_costs(scenario.crypto.costs, scenario.crypto.suite).suite


def _rough(value: float, units: dict[str, int]) -> str:
    """Format a value with two digits, in the largest unit in which it is at least 2."""
    unit = next((name for name in reversed(units) if value >= 2 * units[name]), next(iter(units)))
    return f"{float(f'{value / units[unit]:.2g}'):,.0f} {unit}"
