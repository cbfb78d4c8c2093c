"""The reference model's failover: an agent whose gateways fail it registers elsewhere."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, NamedTuple

from sim.protocol.units import PPM
from sim.world.agents import kinds, tables
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.settings import Failover
from sim.world.chance import mix
from tests.world.agents.reference.parts import Message, Request, Steps

if TYPE_CHECKING:
    from tests.world.agents.reference.model import Reference


@dataclass(slots=True)
class GatewaySearch:
    """An agent's search for a new gateway."""

    due_ns: int
    """When it sends its next registration."""
    wait_ns: int
    """How long it then waits before it sends another, without jitter."""
    sent: int = 0
    request: Request = field(default_factory=Request)
    """The request of which all its registrations are attempts."""
    ident: int | None = None
    """The id of its first registration."""


class FailuresReference(NamedTuple):
    """The gateways that do not answer, and those that answer without serving."""

    silent: set[int]
    useless: set[int]
    retried: set[int]
    """The silent gateways whose agents rely on their secondaries."""


class FailoverReference:
    """Checks the gateways' health at each step boundary, and fails their agents over."""

    def __init__(self, model: Reference) -> None:
        self.model = model
        self.p = model.p
        self.population = model.population
        self.neighbours = model.registry.neighbours
        self.searches: dict[int, GatewaySearch] = {}
        self.counts: list[tuple[int, int, int]] = []
        """The (region, online, cut off) of the last time step."""
        self.nodes = range(len(self.p.node_region))
        self.commit_waits_ns = [0 for _ in self.nodes]
        self.unhealthy = FailuresReference(set(), set(), set())
        """The gateways that agents want to leave."""
        self.failed_ns = [0 for _ in self.nodes]
        """The last step boundary at which each node was among those."""
        pairs = zip(self.population.home.tolist(), self.population.secondary.tolist(), strict=True)
        self.first_gateways: list[tuple[int, int]] = list(pairs)

    # -- judging the gateways -----------------------------------------------------------------

    def watch_commits(self, boundary_ns: int) -> None:
        """Note how long each gateway's oldest batch has waited for its commit."""
        self.commit_waits_ns = [0 for _ in self.nodes]
        for batch in reversed(self.model.payload.batches):
            if batch.committed_ns == kinds.NEVER:
                self.commit_waits_ns[batch.gateway] = boundary_ns - batch.closed_ns

    def _is_isolated(self, node: int) -> bool:
        """Return whether a node can exchange messages with no more than half of the weight."""
        passes = self.model.links.passes
        peers = [n for n in self.nodes if n == node or (passes(node, n) and passes(n, node))]
        return 2 * sum(self.p.weights[peer] for peer in peers) <= sum(self.p.weights)

    def _longest_wait_ns(self, node: int) -> int:
        stations = self.model.stations
        jobs = (*stations.ingress[node].waiting, *stations.egress[node].waiting)
        since_ns = [job.arrived_ns for job in jobs]
        for gate in range(kinds.GATES):
            since_ns += [each.since_ns for each in self.model.gates.waiting.get((gate, node), ())]
        return self.model.env.now - min(since_ns, default=self.model.env.now)

    def _unhealthy_gateways(self) -> FailuresReference:
        """Return the gateways that do not answer before a retry is due, and the useless ones."""
        retries = self.p.retries
        commit_ns = retries.commit_timeout_ns or kinds.NEVER
        slow = {node for node in self.nodes if self._longest_wait_ns(node) > retries.timeout_ns}
        stalled = {node for node in self.nodes if self.commit_waits_ns[node] >= commit_ns}
        lying = {node for node in self.nodes if self.model.registry.lies[node]}
        unreachable = self._unreachable_gateways()
        for cause, nodes in (("slow", slow), ("stalled", stalled), ("lying", lying)):
            if nodes:
                self.model.ledgers.note(f"{cause}_gateway")
        retried = slow - unreachable.silent if retries.limit else set()
        return FailuresReference(
            unreachable.silent | slow, unreachable.useless | stalled | lying, retried
        )

    def _unreachable_gateways(self) -> FailuresReference:
        down = {node for node in self.nodes if self.model.down[node]}
        return FailuresReference(down, set(filter(self._is_isolated, self.nodes)), down)

    def _is_failed(self, agent: int, failures: FailuresReference) -> bool:
        """Return whether an agent is online, and the gateway that it relies on fails it."""
        gateway = int(self.population.home[agent])
        if gateway in failures.retried:
            gateway = int(self.population.secondary[agent])
        return gateway in failures.silent | failures.useless and self.model.online(agent)

    def check_gateways(self, boundary_ns: int) -> None:
        """Update the gateways' health and record cut-off agents, before any agent moves."""
        self.model.ledgers.availability += self._cut_off_rows(boundary_ns)
        self.unhealthy = self._unhealthy_gateways()
        for node in self.unhealthy.silent | self.unhealthy.useless:
            self.failed_ns[node] = boundary_ns

    def _cut_off_rows(self, boundary_ns: int) -> list[tuple[int, ...]]:
        """Return the rows for the step that ends now, if the counts of an outage change."""
        failures = self._unreachable_gateways()
        before = self.counts
        counts = self.counts = []
        first = 0
        for region, size in enumerate(self.p.placement):
            agents = range(first, first + size)
            first = first + size
            if size:
                online = sum(map(self.model.online, agents))
                counts.append((region, online, sum(self._is_failed(a, failures) for a in agents)))
        if counts != before and any(failed for *_, failed in (*before, *counts)):
            return [(boundary_ns - GRID_NS, *row) for row in counts]
        return []

    # -- moving -------------------------------------------------------------------------------

    def move(self, agent: int, gateway: int) -> None:
        """Make the gateway at which an agent has registered its home, unless that fails it too."""
        population = self.population
        now_ns = self.model.env.now
        if self.failed_ns[gateway] == now_ns:
            self.model.ledgers.note("move_declined")
            return
        first_home, first_secondary = self.first_gateways[agent]
        if self.p.failback_ns and gateway == first_home:
            population.secondary[agent] = first_secondary
            self.model.ledgers.registry(now_ns, gateway, tables.FAILED_BACK)
        else:
            region = self.p.node_region[gateway]
            left = int(population.home[agent])
            known_down = self.model.registry.known_down
            population.secondary[agent] = self.neighbours.after(
                region, gateway, left, known_down, int(population.ident[agent])
            )
            self.model.ledgers.registry(now_ns, gateway, tables.FAILED_OVER)
        population.home[agent] = gateway

    def _may_fail_back(self, agent: int) -> bool:
        """Return whether an online agent's first home has worked long enough for it to return."""
        home = self.first_gateways[agent][0]
        worked_ns = self.model.env.now - self.failed_ns[home]
        is_away = self.population.home[agent] != home and self.model.online(agent)
        return is_away and worked_ns >= (self.p.failback_ns or kinds.NEVER)

    def update_searches(self, boundary_ns: int) -> None:
        """Start and end agents' searches for a new gateway, and send this step's registrations."""
        rules = self.p.failover
        step = boundary_ns // GRID_NS
        if rules is None:
            return
        for agent in range(self.p.agents):
            if not (self._is_failed(agent, self.unhealthy) or self._may_fail_back(agent)):
                if agent in self.searches:
                    self.model.attempts.release(self.searches.pop(agent).request)
                continue
            if agent not in self.searches:
                due_ns = boundary_ns + rules.detection_ns + self._jitter_ns(rules, agent, 2 * step)
                self.searches[agent] = GatewaySearch(due_ns, min(rules.timeout_ns, rules.max_ns))
            search = self.searches[agent]
            if search.due_ns <= boundary_ns + GRID_NS:
                self._register(agent, search, step)
                search.due_ns += search.wait_ns + self._jitter_ns(rules, agent, 2 * step + 1)
                search.wait_ns = min(search.wait_ns * rules.backoff_micro // PPM, rules.max_ns)
                search.sent += 1

    def _jitter_ns(self, rules: Failover, agent: int, draw: int) -> int:
        bits = mix(self.model.keys["failover_wait"], agent, draw)
        return bits % rules.jitter_ns if rules.jitter_ns else 0

    def _register(self, agent: int, search: GatewaySearch, step: int) -> None:
        """Send a registration to a healthy gateway of the next region in the agent's order."""
        groups = self.neighbours.refuges[int(self.population.region[agent])]
        group = groups[search.sent % len(groups)]
        failing = self.unhealthy.silent | self.unhealthy.useless
        group = [gateway for gateway in group if gateway not in failing] or group
        bits = kinds.ID_INDEX_BITS
        ident = kinds.FAILOVER_ID_BIT | agent << bits | step % (1 << bits)
        size = self.p.registration_bytes
        message = Message(ident, kinds.REGISTRATION, agent, -1, size, search.due_ns)
        message.refuge = group[mix(self.model.keys["failover_gateway"], agent, step) % len(group)]
        if self._may_fail_back(agent):
            message.refuge = self.first_gateways[agent][0]
        rounds, place = divmod(search.sent, len(groups))
        message.attempt = (rounds + max(place - 1, 0)) % kinds.HOST_TURNS
        message.request = search.request
        message.reason = search.request.reason
        search.request.attempts += 1
        search.ident = search.ident or ident
        self.model.set_regions(message)
        self.model.env.process(self._send(message, search.ident))

    def _send(self, m: Message, first_ident: int) -> Steps:
        """Send a registration when it is due. Only the first is a new request."""
        model = self.model
        request = m.request
        yield model.env.timeout(m.created_ns - model.env.now)
        if not model.online(m.source):
            model.attempts.release(request)
            return
        if request.first is None:
            model.service.offer(m)
            request.first = replace(m, ident=first_ident)
        else:
            m.created_ns = request.first.created_ns
            model.ledgers.count(m, model.env.now, tables.RETRIED, m.reason)
        yield from model.attempts.run(m)
