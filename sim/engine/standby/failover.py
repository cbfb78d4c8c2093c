"""Promote the validators of a lost region at its standby site, and fail back when it returns.

A standby site is another region that holds a copy of the data. To promote validators is to restart
them there, and to fail back is to move them home. Health checks, the decision, promotion, routing
and fail-back are steps in simulated time, and each is recorded in the table `recovery`.

No validator is promoted while the running weight is a quorum, or while the region's validators are
unreachable but still running, so one identity never runs twice. A promoted validator starts with
the blocks of the site's copy. Before it signs, it fetches the missing blocks up to the newest
certificate from the remaining validators, and it votes only in later views. It therefore
contradicts nothing that it may have signed in the lost region, provided that every quorum overlaps
the remaining validators. Otherwise, whatever only the lost region knew is gone.

Two cases are not modelled: an epoch that only the lost region had started (a validator may vote
again in its first view), and a second move of validators that have already moved.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import cast

from sim.engine.faults.injector import FaultInjector
from sim.engine.network import ResolvedNetwork
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.standby.replication import Copy, Pair, Replication, chain_of
from sim.engine.transport.node import Node
from sim.engine.transport.transport import Transport
from sim.faults.base import Injection
from sim.faults.kinds import Outage
from sim.monitor.base import NOBODY
from sim.protocol.chain import Chain
from sim.protocol.effects import PersistentState
from sim.protocol.events import BlocksReceived
from sim.protocol.messages import BlocksRequest, BlocksResponse, wire_size_bytes
from sim.protocol.sync import ANYTHING, serve_blocks
from sim.protocol.types import Block
from sim.protocol.validator import Validator
from sim.record.tables.recorder import Sink
from sim.world.chance import mix
from sim.world.cloud.settings import Clouds
from sim.world.crypto.suites import SIGNATURE_BYTES
from sim.world.network.links import is_lost
from sim.world.network.regions import provider_of

CAUGHT_UP_NS = 100_000_000
"""Time between two checks whether a validator that moved home has caught up."""
_LOADED_BLOCKS = 64


@dataclass(slots=True)
class RegionState:
    """The recovery of one region with a standby site. Times are -1 while they do not apply."""

    pair: Pair
    failed: int = 0
    """Consecutive failed health checks."""
    lost_ns: int = -1
    """When it was lost. This is reset once a block that was proposed later is committed."""
    gone: bool = False
    """Whether the health checks have found it lost."""
    ordered: bool = False
    """Whether its promotion has been ordered."""
    held: bool = False
    """Whether the promotion is postponed."""
    promoted: bool = False
    returning: bool = False
    """Whether its validators are failing back."""
    site_outages: int = 0
    """Number of current outages at the site while its validators run there."""


class Standby:
    """The operators and automation that recover lost regions."""

    def __init__(
        self,
        resolved: ResolvedNetwork,
        replication: Replication,
        clouds: Clouds,
        injector: FaultInjector,
        transport: Transport,
        observer: ChainRows,
        healed: Callable[[int], None],
        sink: Sink,
    ) -> None:
        self._env = resolved.env
        self._new_state_machine = resolved.new_state_machine
        self._replication = replication
        self._recovery = clouds.recovery
        self._injector = injector
        self._transport = transport
        self._paths = transport.paths
        self._observer = observer
        self._healed = healed
        self._row = sink.append_row
        self._rng = resolved.streams.stream("clouds/recovery")
        self._checks_key = resolved.streams.key("clouds/health_checks")
        self._regions = [RegionState(pair) for pair in replication.pairs.values()]
        self._nodes = injector.nodes
        self._homes = [node.region for node in self._nodes]
        self._decided_ns = -1
        """When the failover is decided; -1 while none is needed."""

    def start(self) -> None:
        """Start the health checks, at a random phase."""
        first = int(self._rng.integers(self._recovery.checks_every_ns))
        self._env.at(first, self._run_health_checks, first)

    # -- what happens to regions ---------------------------------------------------------------

    def on_fault(self, injection: Injection, begins: bool) -> None:
        """React to a fault that begins or ends, in a region or at its site."""
        now = self._env.now
        fault = injection.fault
        for state in self._regions:
            if isinstance(fault, Outage) and not fault.cut_off and state.promoted:
                self._apply_site_outage(state, injection, begins)
            is_at_home = state.lost_ns < 0 and not state.promoted
            if begins and is_at_home and self._is_lost(state, injection):
                state.lost_ns = now
                self._record_step(state, "lost", state.pair.stream.age_ns(now))
            elif not begins and state.promoted and self._hits_region(state, injection):
                self._on_region_recovered(state)

    def _is_lost(self, state: RegionState, injection: Injection) -> bool:
        """Return whether all of a region is down, or has just been cut off."""
        if isinstance(injection.fault, Outage) and injection.fault.cut_off:
            return all(node in injection.nodes for node in state.pair.members)
        return not self._has_live_member(state) and self._hits_region(state, injection)

    def _hits_region(self, state: RegionState, injection: Injection) -> bool:
        return any(node in injection.nodes for node in state.pair.members)

    def _apply_site_outage(self, state: RegionState, injection: Injection, begins: bool) -> None:
        """Stop or restart promoted validators in an outage of their site. They keep their state."""
        site = state.pair.site
        if injection.target not in (site, provider_of(site)):
            return
        state.site_outages += 1 if begins else -1
        if state.site_outages != int(begins):
            return
        for node in state.pair.members:
            if begins and self._nodes[node].up:
                self._injector.stop(node)
            elif not begins and not self._nodes[node].up:
                self._injector.start(node, amnesia=False)
        if not begins:
            self._on_region_recovered(state)

    def _machines_are_up(self, state: RegionState) -> bool:
        return all(self._injector.machine_is_up(node) for node in state.pair.members)

    def _record_chain_recovery(self, block: Block, now_ns: int) -> None:
        """Note that the chain is back, at the first commit of a block proposed after the loss."""
        proposed_ns = self._observer.blocks.proposed_ns(block.id)
        for state in self._regions:
            if 0 <= state.lost_ns < proposed_ns:
                self._record_step(state, "back", now_ns - state.lost_ns)
                state.lost_ns = -1

    def on_commit(self, block: Block, now_ns: int) -> None:
        """Replicate a block at its first commit, and check whether the chain is back."""
        self._replication.on_commit(block, now_ns)
        self._record_chain_recovery(block, now_ns)

    def finish(self, now_ns: int) -> None:
        """Note the regions that are not back by the end of the run."""
        for state in self._regions:
            if state.lost_ns >= 0:
                self._record_step(state, "not_back", now_ns - state.lost_ns)

    # -- checks and the decision --------------------------------------------------------------

    def _run_health_checks(self, now_ns: int) -> None:
        """Health-check all regions; begin deciding on failover if the survivors lack a quorum."""
        for state in self._regions:
            if state.promoted:
                continue
            if self._passes_health_check(state):
                if state.gone:
                    state.gone = False
                    self._record_step(state, "returned")
                state.failed = 0
                continue
            state.failed += 1
            if state.failed == self._recovery.checks_failed:
                state.gone = True
                self._record_step(state, "detected")
        self._decide_failover(now_ns)
        next_ns = now_ns + self._recovery.checks_every_ns
        self._env.at(next_ns, self._run_health_checks, next_ns)

    def _passes_health_check(self, state: RegionState) -> bool:
        """Return whether a validator of a region answers a health check from its standby site."""
        host = state.pair.host
        now = self._env.now
        for node in state.pair.members:
            if not self._nodes[node].up:
                continue
            verdicts = [
                self._paths.link_verdict(a, b, now, mix(self._checks_key, now, a << 32 | b))
                for a, b in ((host, node), (node, host))
            ]
            if not any(map(is_lost, verdicts)):
                return True
        return False

    def _has_quorum(self) -> bool:
        """Return whether the running weight is a quorum of the newest epoch."""
        newest = self._observer.epochs()[-1]
        weights = newest.weights.weights
        gone = {node for state in self._regions if state.gone for node in state.pair.members}
        running = (n for n in self._nodes if n.up and n.id not in gone)
        return sum(weights[node.id] for node in running) >= newest.quorum

    def _decide_failover(self, now_ns: int) -> None:
        """Start or finish the decision to fail over, while lost regions leave no quorum."""
        wanted = [p for p in self._regions if p.gone and not p.promoted and not p.ordered]
        if not wanted or self._recovery.standby == "none" or self._has_quorum():
            if not wanted:
                self._decided_ns = -1
            return
        if self._decided_ns < 0:
            self._decided_ns = now_ns + self._recovery.decision.draw_ns(self._rng)
            self._env.at(self._decided_ns, self._order_failover)
        elif self._decided_ns <= now_ns:
            self._order_failover(None)

    def _order_failover(self, _: None) -> None:
        """Order the failover of every lost region to its standby site."""
        for state in self._regions:
            if state.gone and not state.promoted and not state.ordered:
                state.ordered = True
                self._record_step(state, "decided")
                taken = self._recovery.promotion.draw_ns(self._rng) + self._recovery.restore_ns
                self._env.at(self._env.now + taken, self._schedule_promotion, state)

    # -- promotion ----------------------------------------------------------------------------

    def _cancel_or_postpone(self, state: RegionState) -> bool:
        """Cancel the promotion if the region is back. Postpone it while its validators still run.

        Postpone it also while its site is down. Return True in all these cases.
        """
        if not state.gone:
            state.ordered = state.held = False
            self._record_step(state, "cancelled")
        elif self._has_live_member(state) or not self._is_site_up(state):
            if not state.held:
                self._record_step(state, "held_back")
            state.held = True
            retry_ns = self._env.now + self._recovery.checks_every_ns
            self._env.at(retry_ns, self._schedule_promotion, state)
        else:
            return False
        return True

    def _has_live_member(self, state: RegionState) -> bool:
        return any(self._nodes[node].up for node in state.pair.members)

    def _is_site_up(self, state: RegionState) -> bool:
        """Return whether any machine whose home is the region's standby site is up."""
        site = self._transport.tables.index(state.pair.site)
        homes = enumerate(self._homes)
        return any(home == site and self._injector.machine_is_up(node) for node, home in homes)

    def _schedule_promotion(self, state: RegionState) -> None:
        """Promote a standby site that is ready, once the routing's time to live has expired."""
        if self._cancel_or_postpone(state):
            return
        self._record_step(state, "readied")
        ttl_ns = self._recovery.routing_ttl_ns
        self._env.at(self._env.now + int(self._rng.integers(ttl_ns + 1)), self._promote, state)

    def _promote(self, state: RegionState) -> None:
        """Restore a lost region's validators from the standby's copy and the other validators."""
        if self._cancel_or_postpone(state):
            return
        self._record_step(state, "routed")
        pair = state.pair
        copy = pair.stream.copy
        validators = [self._restore_validator(node, copy) for node in pair.members]
        best = self._most_advanced_node()
        # Fetching takes a round trip, plus sending each validator's missing blocks in turn from the
        # validator with the newest certificate.
        taken = 2 * self._replication.delay_ns(pair)
        if best is not None:
            fetched = sum(load_blocks(validator, chain_of(best), None) for validator in validators)
            ends = best.region, self._transport.tables.index(pair.site)
            link = best.id, pair.host
            taken += self._replication.transfer_ns(link, ends, fetched, best.uplink.bits_per_s)
            self._transport.traffic.offer_other("services", "recovery", *ends, fetched)
        start_ns = self._env.now + taken
        self._env.at(start_ns, self._start_at_site, (state, validators, copy.written_ns))

    def _start_at_site(self, due: tuple[RegionState, list[Validator], int]) -> None:
        """Start a lost region's validators at its standby site."""
        state, validators, written_ns = due
        if self._cancel_or_postpone(state):
            return
        pair = state.pair
        pair.away = state.promoted = True
        state.ordered = state.held = state.gone = False
        state.failed = state.site_outages = 0
        region = self._transport.tables.index(pair.site)
        floor = self._voting_floor(pair.stream.copy)
        for node, validator in zip(pair.members, validators, strict=True):
            self._injector.set_away(node, away=True)
            self._relocate_validator(node, region, pair.host)
            self._injector.replace(node, validator)
            self._nodes[node].persisted = floor
            self._record_step(state, "promoted", written_ns, node)
            self._injector.start(node, amnesia=True)
        self._healed(self._env.now)

    def _relocate_validator(self, node: int, region: int, like: int) -> None:
        self._transport.relocate(self._nodes[node], region)
        self._paths.stand_in(node, like)

    def _restore_validator(self, node: int, copy: Copy) -> Validator:
        """Return a new state machine for a validator, with only the blocks of a standby's copy."""
        validator = cast("Validator", self._new_state_machine(node))
        load_blocks(validator, chain_of(self._nodes[node]), copy.marks.height)
        return validator

    def _most_advanced_node(self) -> Node | None:
        """Return the running validator with the newest certificate; None if none runs."""
        up = [node for node in self._nodes if node.up]
        chains = {node.id: chain_of(node) for node in up}

        def newest(node: Node) -> tuple[int, int]:
            return chains[node.id].epoch.epoch, chains[node.id].high_qc.view

        return max(up, key=newest, default=None)

    def _voting_floor(self, copy: Copy) -> PersistentState | None:
        """Return the state that stops restored validators from voting up to the newest view, V.

        They still time out in V, because the remaining validators may need that to leave it. A lost
        validator can have voted in V + 1 at most, and only if a lost validator proposed in that
        view. That one will not propose there again, and nobody votes in a view without a proposal.
        """
        up = [node for node in self._nodes if node.up]
        states = [s for s in (*(n.persisted for n in up), *copy.marks.signed) if s is not None]
        if not states:
            return None
        epoch = max(state.epoch for state in states)
        newest = [state for state in states if state.epoch == epoch]
        known = [state.high_qc for state in newest]
        known += [qc for qc in (chain_of(n).high_qc for n in up) if qc.epoch == epoch]
        best = max(known, key=lambda qc: qc.view)
        view = max(best.view + 1, *(state.last_voted_view for state in newest))
        tcs = [state.high_tc for state in newest if state.high_tc is not None]
        last_tc = max(tcs, key=lambda tc: tc.view, default=None)
        return PersistentState(epoch, view, view + 1, best, last_tc, None, ())

    # -- fail-back -------------------------------------------------------------------------

    def _on_region_recovered(self, state: RegionState) -> None:
        """Note that a lost region is back, and schedule its validators' return from the standby."""
        if state.returning or state.site_outages or not self._machines_are_up(state):
            return
        self._record_step(state, "returned")
        if self._recovery.fail_back is not None:
            state.returning = True
            after = self._recovery.fail_back.draw_ns(self._rng)
            self._env.at(self._env.now + after, self._start_fail_back, state)

    def _start_fail_back(self, state: RegionState) -> None:
        """Start copying the standby site's data back to the region, unless fail-back must stop."""
        if self._stop_fail_back(state):
            return
        self._record_step(state, "ordered_back")
        self._replication.send_back(state.pair, lambda _: self._on_fail_back_synced(state))

    def _stop_fail_back(self, state: RegionState) -> bool:
        """Stop the fail-back if the region has failed again; return whether it is stopped."""
        if self._machines_are_up(state) and not state.site_outages:
            return False
        state.returning = False
        return True

    def _on_fail_back_synced(self, state: RegionState) -> None:
        """Start moving validators home once their data is back, unless fail-back must stop."""
        if not self._stop_fail_back(state):
            self._record_step(state, "synced")
            self._move_next_home(state)

    def _move_next_home(self, state: RegionState) -> None:
        """Move the next validator home: stop it, copy its last writes, start it there."""
        pair = state.pair
        home = self._transport.tables.index(pair.region)
        waiting = [node for node in pair.members if self._nodes[node].region != home]
        if not waiting:
            state.promoted = state.returning = False
            self._replication.resume(pair)
            self._record_step(state, "failed_back")
        elif not self._stop_fail_back(state):
            self._injector.stop(waiting[0])
            delay = self._replication.delay_ns(pair)
            self._env.at(self._env.now + delay, self._restart_at_home, (state, waiting[0], home))

    def _restart_at_home(self, due: tuple[RegionState, int, int]) -> None:
        """Move a validator back to its home region, start it there, and wait for it to catch up."""
        state, node, home = due
        self._injector.set_away(node, away=False)
        self._relocate_validator(node, home, node)
        self._record_step(state, "moved_back", 0, node)
        if self._injector.machine_is_up(node):
            self._injector.start(node, amnesia=False)
        self._await_catch_up((state, node, self._observer.height))

    def _await_catch_up(self, due: tuple[RegionState, int, int]) -> None:
        """Move the next validator home once the last one moved has caught up to a given height."""
        state, node, height = due
        if chain_of(self._nodes[node]).tree.final.height >= height:
            self._move_next_home(state)
        else:
            self._env.at(self._env.now + CAUGHT_UP_NS, self._await_catch_up, due)

    def _record_step(
        self, state: RegionState, step: str, value_ns: int = 0, node: int = NOBODY
    ) -> None:
        """Write a step of a region's recovery to the table `recovery`."""
        self._row(
            "recovery",
            time_ns=self._env.now,
            region=state.pair.region,
            step=step,
            node=node,
            value_ns=value_ns,
        )


def load_blocks(validator: Validator, chain: Chain, height: int | None) -> int:
    """Load a validator with another chain's blocks, up to a height or all; return their bytes."""
    above = validator.chain.tree.final.height
    fetched = 0
    while height is None or above < height:
        epoch = validator.chain.epoch.epoch
        response = serve_blocks(chain, BlocksRequest(ANYTHING, above, epoch), _LOADED_BLOCKS)
        known = [b for b in response.blocks if height is None or b.height <= height]
        if len(known) < len(response.blocks):
            following = response.blocks[len(known)]
            response = BlocksResponse(tuple(known), None, following.justify)
        fetched += wire_size_bytes(response, SIGNATURE_BYTES)
        validator.handle(BlocksReceived(NOBODY, response), 0)
        if validator.chain.epoch.epoch > epoch:
            above = validator.chain.epoch.root_height
        elif known and known[-1].id in validator.chain.tree:
            above = known[-1].height
        else:
            break
    return fetched
