"""Make the parts of a replicate from a resolved scenario, one function for each part.

`Replicate` calls these functions in order and connects what they return.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, TypeAlias, cast

from simpy.events import URGENT

from sim.engine.agents.over_graph import GatewayPaths
from sim.engine.agents.parameters import agent_parameters
from sim.engine.agents.resending import schedule_resending
from sim.engine.agents.steps import schedule_steps
from sim.engine.alert_feed import AlertFeed
from sim.engine.attacks import carried
from sim.engine.attacks.on_agents import turning_points
from sim.engine.attacks.twins_cut import conditional_twins
from sim.engine.availability.in_votes import VotedAgentPayload
from sim.engine.availability.of_agents import CertifiedAgentPayload
from sim.engine.availability.of_clients import CertifiedClientPayload
from sim.engine.availability.stated import certificates_of
from sim.engine.clients.batches import BatchedPayload
from sim.engine.clients.clients import ClientPayload
from sim.engine.clients.queues import InlinePayload
from sim.engine.clouds.services import CloudServices
from sim.engine.clouds.tunnels import TunnelTraffic
from sim.engine.events.row_stream import RowStream
from sim.engine.faults.injector import FaultInjector, change_times, fault_recorder
from sim.engine.faults.on_agents import AgentModelFaults
from sim.engine.faults.resolve import link_rules
from sim.engine.payload.base import Payload
from sim.engine.payload.of_agents import AgentPayload
from sim.engine.programs.clients import ProgramClients
from sim.engine.protocol_parameters import consensus_parameters, ledger_parameters
from sim.engine.recording.chain_rows import ChainRows
from sim.engine.recording.idle import IdlePeriods
from sim.engine.recording.machine_rows import MachineRows
from sim.engine.resolved import ResolvedScenario
from sim.engine.rollouts import turning_points as rollout_points
from sim.engine.standby.failover import Standby
from sim.engine.transport.accounts import MessageTrace
from sim.engine.transport.node import Chained, Node, state_machine_of
from sim.engine.transport.order import MessageOrder
from sim.engine.transport.overlay import Overlay
from sim.engine.transport.paths import NetworkPaths
from sim.engine.transport.traffic import ConsensusTraffic
from sim.engine.transport.transport import Transport
from sim.engine.validators.driver import Driver
from sim.engine.validators.lockstep import LockstepValidator
from sim.engine.validators.peer_limits import limits_of, strangers_of
from sim.engine.validators.processes import ProcessTransport
from sim.engine.validators.scripted_batches import ScriptedBatches
from sim.faults.base import Injection
from sim.faults.kinds import Rollout
from sim.monitor.base import MonitorContext, OffenceRules
from sim.monitor.monitors import Monitors
from sim.protocol.events import OperationSubmitted, Restarted
from sim.protocol.invariant import Invariant
from sim.protocol.packets import MOST_CONNECTIONS
from sim.protocol.types import Operation
from sim.protocol.units import PPM
from sim.record.rocks import RocksStore
from sim.scenario.geography import peer_source, peers_of
from sim.scenario.model import Scenario
from sim.scenario.notes.fault_model import fault_model_of
from sim.scenario.sections.alerts import rules_in_force
from sim.scenario.sections.checks import LivenessCheck
from sim.scenario.sections.protocols import may_idle
from sim.scenario.sizing import cloud_links
from sim.scenario.sybils import count_newcomers
from sim.settings.user_code.own import instance
from sim.world.agents.kinds import NEVER
from sim.world.crypto.checks import self_check
from sim.world.crypto.signer import RealSigner
from sim.world.crypto.signing import Signatures
from sim.world.crypto.suites import suite

if TYPE_CHECKING:
    from sim.engine.compliance.runtime import ComplianceRuntime
    from sim.world.agents.model import AgentModel

Store: TypeAlias = RocksStore | None
"""Where stakes, reputations and the audit log are kept; None in memory."""
_AUDITED_TABLES = ("evidence", "epochs", "operations", "levels")
"""Tables of the validators whose rows the compliance runtime follows."""


def _scripted_batches(scenario: Scenario) -> ScriptedBatches | None:
    """Return the transaction source for `lockstep.batches`, or None if there are none."""
    lockstep = scenario.lockstep
    if lockstep is None or not lockstep.batches:
        return None
    return ScriptedBatches(lockstep.batches, lockstep.round_ns)


def build_payload(
    resolved: ResolvedScenario,
    rows: RowStream,
    chain_rows: ChainRows,
    agent_model: AgentModel | None,
    untouched: Callable[[int], int],
) -> Payload:
    """Return the source of the transactions: the agents, the clients, a script or none."""
    scenario = resolved.scenario
    clients = scenario.clients
    certificates = certificates_of(scenario)
    epoch_of = chain_rows.epoch_rows.epoch_of
    if agent_model is not None and certificates is not None:
        kind = VotedAgentPayload if certificates.in_votes else CertifiedAgentPayload
        return kind(agent_model, untouched, resolved, rows, epoch_of)
    if agent_model is not None:
        return AgentPayload(agent_model, untouched, resolved, rows)
    if clients is None:
        return _scripted_batches(scenario) or Payload()
    if certificates is not None:
        return CertifiedClientPayload(clients, resolved, rows, epoch_of)
    if resolved.program is not None:
        return ProgramClients(clients, resolved, rows)
    if clients.batches:
        return BatchedPayload(clients, clients.batches, resolved, rows, epoch_of)
    if clients.costs or clients.mempool:
        return InlinePayload(clients, resolved, rows)
    given = clients, scenario.consensus, resolved.regions, rows, resolved.streams
    return ClientPayload(*given, chained=resolved.chained)


def build_machine_rows(
    resolved: ResolvedScenario, rows: RowStream, payload: Payload, chain_rows: ChainRows
) -> MachineRows:
    """Return the recorder of whole machines and of the work of leaders."""
    shares_ppm = _top_shares_ppm(resolved.scenario)
    machine_rows = MachineRows(rows, resolved.nodes, payload.received_bytes, shares_ppm)
    if resolved.chained:
        chain_rows.blocks.first_proposals.append(machine_rows.leaders.on_proposed)
    return machine_rows


def _top_shares_ppm(scenario: Scenario) -> tuple[int, int]:
    """Return the shares of a link for consensus and for batches, with all that they may borrow."""
    network = scenario.network
    if network.lanes == "shared":
        return PPM, PPM
    batches_ppm = PPM - network.consensus_share_ppm
    if scenario.agents is not None:
        batches_ppm = -(-batches_ppm * network.dissemination_share_ppm // PPM)
    return network.consensus_share_ppm, batches_ppm


def build_tunnels(
    resolved: ResolvedScenario, agent_model: AgentModel | None, rows: RowStream
) -> TunnelTraffic | None:
    """Return the links between clouds, or None if they are not limited."""
    if not (links := cloud_links(resolved.scenario, resolved.regions)):
        return None
    # The rows bypass the stream's listeners, which expect only the stations of validators.
    return TunnelTraffic(links, resolved, agent_model, rows.recorder)


def build_paths(
    resolved: ResolvedScenario, entries: list[Injection], tunnels: TunnelTraffic | None
) -> NetworkPaths:
    """Return the paths between the validators, with their link rules, tunnels and peer graph."""
    scenario = resolved.scenario
    queue = resolved.env.queue
    how = scenario.consensus.dissemination
    graph = peers_of(how, scenario.validators, count_newcomers(scenario.adversaries))
    key = resolved.streams.key("validators/relays")
    limit = scenario.network.flow_limit_bits_per_s
    return NetworkPaths(
        resolved.nodes,
        resolved.tables,
        link_rules(scenario, resolved.census, entries),
        resolved.regions,
        queue,
        None if tunnels is None else tunnels.routes,
        None if graph is None else lambda paths: Overlay(queue, paths, how, graph, key, limit),
    )


def build_idle_periods(
    resolved: ResolvedScenario,
    payload: Payload,
    chain_rows: ChainRows,
    monitors: Monitors,
    rows: RowStream,
) -> IdlePeriods | None:
    """Return the recorder of idle periods, or None if a commit is always due."""
    scenario = resolved.scenario
    is_ever_busy = scenario.lockstep is not None and scenario.lockstep.is_ever_busy
    if is_ever_busy or not may_idle(scenario.protocol):
        return None
    return IdlePeriods(resolved, payload, chain_rows, monitors, rows)


def schedule_agents(
    resolved: ResolvedScenario,
    agent_model: AgentModel,
    faults: AgentModelFaults,
    transport: Transport,
) -> None:
    """Schedule the agents' time steps, changes to their links, and the resending of batches."""
    schedule_steps(resolved.env, agent_model)
    schedule_resending(resolved.env, agent_model)
    if transport.paths.overlay is not None:
        paths = GatewayPaths(transport, agent_model, resolved.regions)
        faults.follow(paths, resolved.env, is_attacked=bool(resolved.validator_attacks))
    faults.follow_links(resolved.env)
    for when_ns in faults.change_times(resolved.scenario.duration_ns):
        resolved.env.at(when_ns, faults.apply_link_rules, when_ns, URGENT)


def agent_change_times(
    resolved: ResolvedScenario, entries: list[Injection], faults: AgentModelFaults | None
) -> list[int]:
    """Return every time at which something outside the agent model may change it."""
    if faults is None:
        return []
    duration_ns = resolved.scenario.duration_ns
    has_paths = peer_source(resolved.scenario.consensus.dissemination) is not None
    return [
        *([0] if has_paths else []),
        *change_times(entries, duration_ns),
        *faults.change_times(duration_ns),
        *turning_points(resolved.agent_attacks),
        *carried.turning_points(resolved.scenario),
        *rollout_points(resolved.rollouts, duration_ns),
    ]


def is_foreseen(resolved: ResolvedScenario, standby: Standby | None) -> bool:
    """Return True if the times at which the agent model is changed are known in advance.

    They are not known for a failover, a triggered attack or fault, rules for batches, or the paths
    of a peer graph. Connections that back off give enough notice; see
    `ConnectionOutages.earliest_end_ns`. For tunnels and shared lanes, see `LinkUse`.
    """
    if peer_source(resolved.scenario.consensus.dissemination) is not None:
        return False
    if standby is not None or conditional_twins(resolved.validator_attacks.values()):
        return False
    if resolved.triggered or carried.attacks_on_batches(resolved.scenario):
        return False
    return all(attack.trigger is None for attack in resolved.agent_attacks)


def build_monitors(resolved: ResolvedScenario, chain_rows: ChainRows) -> Monitors:
    """Return the monitors, which also pass every observation on to `chain_rows`."""
    scenario = resolved.scenario
    stated = [check.liveness for check in scenario.expect if isinstance(check, LivenessCheck)]
    bounds = [(each.commit_within_ns, each.after_ns or 0) for each in stated]
    commit_within_ns, start_ns = bounds[0] if bounds else (None, 0)
    batches = _scripted_batches(scenario)
    context = MonitorContext(
        honest=resolved.honest,
        validators=len(resolved.nodes),
        block_of=None if resolved.program else chain_rows.blocks.block_of,
        epoch_of=chain_rows.epoch_rows.epoch_of,
        commit_within_ns=commit_within_ns,
        start_ns=start_ns,
        further_bounds=tuple(bounds[1:]),
        stable_ns=scenario.consensus.stable_from_ns,
        consensus=consensus_parameters(scenario),
        offence_rules=OffenceRules(
            ledger_parameters(scenario).stake.evidence_epochs, scenario.consensus.max_block_evidence
        ),
        ledger=resolved.ledger,
        view_timeout_ns=scenario.consensus.timer_base_ns,
        cap_ppm=scenario.weights.cap_ppm,
        baseline=resolved.ledger is None,
        chained=resolved.chained,
        synchronous=fault_model_of(scenario).delay_bound_ns is not None,
        withheld=() if batches is None else tuple(batches.withheld),
        turncoats=scenario.lockstep is not None,
        invariants=tuple(instance(each, Invariant) for each in scenario.monitors or ()),
    )
    return Monitors(context, chain_rows.handlers)


def build_driver(
    resolved: ResolvedScenario,
    rows: RowStream,
    payload: Payload,
    chain_rows: ChainRows,
    monitors: Monitors,
    paths: NetworkPaths,
    signer: RealSigner | None,
) -> Driver:
    """Return the driver of the validators, with its transport."""
    scenario = resolved.scenario
    nodes = resolved.nodes
    stakes = resolved.census.stakes
    for node in nodes:
        if isinstance(node.validator, LockstepValidator):
            node.validator.received = monitors.on_received
    if (host := resolved.program) is None:
        order = MessageOrder(len(nodes))
    else:
        order = MessageOrder(len(nodes), MOST_CONNECTIONS, host.program.ordered)
        host.decided = lambda block: chain_rows.blocks.on_decided(block, resolved.env.now)
    process = scenario.validators.process
    transport_to = partial(
        Transport if process is None else partial(ProcessTransport, process),
        env=resolved.env,
        scenario=scenario,
        stakes=[*stakes, *[0] * (len(nodes) - len(stakes))],
        costs=resolved.costs,
        paths=paths,
        streams=resolved.streams,
        traffic=ConsensusTraffic(rows, resolved.tables.regions),
        trace=_message_trace(scenario, rows),
        limits=limits_of(resolved),
        bounds=monitors.peers,
        order=order,
        has_bulk_traffic=has_bulk_traffic(scenario),
    )
    return Driver(
        resolved=resolved,
        payload=payload,
        signatures=Signatures(signer, resolved.owned, kept=_statements_kept(scenario, len(nodes))),
        monitors=monitors,
        chain_rows=chain_rows,
        transport_to=transport_to,
    )


def has_bulk_traffic(scenario: Scenario) -> bool:
    """Return whether some traffic between validators is computed without single messages."""
    return scenario.agents is not None or certificates_of(scenario) is not None


def _message_trace(scenario: Scenario, rows: RowStream) -> MessageTrace | None:
    """Return the recorder of single messages for the run or its window, if one is needed."""
    if not rows.keeps("messages"):
        return None
    window = scenario.record.window
    if scenario.record.detail == "messages" or window is None:
        return MessageTrace(rows, 0, scenario.duration_ns)
    return MessageTrace(rows, window.from_ns, window.to_ns)


def build_compliance(
    resolved: ResolvedScenario,
    rows: RowStream,
    monitors: Monitors,
    transport: Transport,
    signer: RealSigner | None,
    store: Store,
    clouds: CloudServices,
) -> ComplianceRuntime | None:
    """Return the compliance runtime; None, without importing it, if the scenario has none."""
    if resolved.scenario.compliance is None:
        return None
    from sim.engine.compliance.runtime import ComplianceRuntime

    keeper = resolved.scenario.compliance.audit.keeper
    rows.on_columns["audit"].append(partial(clouds.copy_audit_records, keeper))
    runtime = ComplianceRuntime(resolved, rows, monitors, transport, signer, store)
    for table in _AUDITED_TABLES:
        rows.on_row[table].append(partial(runtime.audit_row, table))
    return runtime


def _statements_kept(scenario: Scenario, identities: int) -> int:
    """Return how many signed statements must be kept: a vote and a timeout per node and block.

    The blocks are those that validators store for their peers, and those of the epochs whose
    offences can still be punished.
    """
    punishable_epochs = ledger_parameters(scenario).stake.unbonding_epochs + 1
    blocks = punishable_epochs * scenario.consensus.epoch_blocks
    return 2 * identities * (blocks + scenario.consensus.store_blocks)


def build_alert_feed(
    scenario: Scenario, rows: RowStream, chain_rows: ChainRows
) -> AlertFeed | None:
    """Return the evaluator of the alert rules, or None if nothing would read an alert."""
    needed = rows.keeps("alerts") or any(
        fault.abort_on and fault.abort_on.alerts
        for fault in scenario.faults
        if isinstance(fault, Rollout)
    )
    if not needed or not rules_in_force(scenario.alerts):
        return None
    return AlertFeed(rows, scenario, chain_rows)


def build_horizon(touched: list[int]) -> Callable[[int], int]:
    """Return a function that gives the first time in `touched` at or after a given time."""
    times = sorted(touched)

    def horizon(now_ns: int) -> int:
        place = bisect_left(times, now_ns)
        return times[place] if place < len(times) else NEVER

    return horizon


def build_agent_model(resolved: ResolvedScenario) -> AgentModel | None:
    """Return the agent model, or None for a scenario without agents."""
    attacks = tuple(attack.parameters for attack in resolved.agent_attacks)
    strangers = strangers_of(resolved)
    parameters = agent_parameters(
        resolved.scenario, resolved.tables, resolved.census, resolved.costs, attacks, strangers
    )
    if parameters is None:
        return None
    # A scenario without agents need not wait for this import.
    from sim.world.agents.model import AgentModel

    return AgentModel(parameters, resolved.tables, resolved.streams)


def build_signer(scenario: Scenario, identities: int) -> RealSigner | None:
    """Return the keys of all identities, or None if signatures are only modelled."""
    if scenario.crypto.signatures == "modelled":
        return None
    # Test the signature library before anything is signed, which takes 80 ms.
    self_check()
    return RealSigner(suite(scenario.crypto.suite), identities, scenario.seed)


def build_injector(
    resolved: ResolvedScenario,
    rows: RowStream,
    driver: Driver,
    monitors: Monitors,
    agent_faults: AgentModelFaults | None,
    clouds: CloudServices,
) -> FaultInjector:
    """Return the part that begins and ends faults. None is scheduled yet."""
    return FaultInjector(
        driver=driver,
        streams=resolved.streams,
        agent_faults=agent_faults,
        revive=_restart_handler(driver, monitors),
        record=fault_recorder(rows, resolved.env),
        healed=monitors.on_healed,
        clouds=clouds,
    )


def _restart_handler(driver: Driver, monitors: Monitors) -> Callable[[Node, bool], None]:
    """Return the function that sends a restarted validator its first event.

    The validator's state machine (core) itself forgets what a crash loses. The same core is kept
    because its blocks are durable: a validator that came back without them would time out with the
    epoch's initial certificate, and be convicted of hiding the certificate that it had voted on.
    """

    def revive(node: Node, amnesia: bool) -> None:
        # A crash before anything was persisted leaves nothing to forget: no amnesia.
        monitors.on_restart(node.id, amnesia=amnesia)
        if not monitors.context.baseline:
            monitors.on_held(node.id, driver.env.now, cast("Chained", node.validator).chain)
        elif amnesia:
            # Only the main protocol hands its stored state to the driver. The others keep theirs.
            state_machine_of(node).erase()
        driver.handle(node, Restarted(node.persisted))
        driver.payload.on_restart(node)

    return revive


def schedule_operations(scenario: Scenario, driver: Driver, chain_rows: ChainRows) -> None:
    """Submit each stake operation to its validator at its time, in the order written."""
    env = driver.env
    nodes = driver.nodes

    def submit(due: tuple[Node, Operation]) -> None:
        node, operation = due
        chain_rows.stakes.record_operation(operation, env.now, "submitted")
        if node.up:
            driver.handle(node, OperationSubmitted(driver.signatures.sign_operation(operation)))

    nonces: dict[int, int] = {}
    for planned in sorted(scenario.operations, key=lambda operation: operation.at_ns):
        nonce = nonces.get(planned.validator, 0)
        nonces[planned.validator] = nonce + 1
        operation = Operation(planned.kind, planned.validator, planned.amount, nonce)
        env.at(planned.at_ns, submit, (nodes[planned.validator], operation))
