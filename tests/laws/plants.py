"""For each law, a fault that is planted in the product, and a scenario on which the law catches it.

The numbers are those of seed 1. After a change to the generator, find a new number with
`python -m tests.laws --law NAME --plant NAME`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any, NamedTuple

import polars as pl
import pytest

from sim.analysis.card import Card
from sim.analysis.diagnosis import Cause, Diagnosis, Incident
from sim.analysis.diagnosis.limits import RunLimits
from sim.api.results import Result
from sim.engine import assembly
from sim.engine.attacks import coalitions
from sim.engine.attacks import resolve as attack_objects
from sim.engine.attacks.attach import TimedAttack
from sim.engine.clients import batches
from sim.engine.clients.clients import ClientPayload
from sim.engine.faults import resolve
from sim.engine.faults.on_agents import AgentModelFaults
from sim.engine.judging.machine_use import MachineAccount
from sim.engine.links import access
from sim.engine.links.lanes import Lane
from sim.engine.links.transfers import Transfer
from sim.engine.links.tunnels import Tunnel
from sim.engine.recording.machine_rows import MachineRows
from sim.engine.transport.connections.connections import Connections
from sim.engine.transport.order import MessageOrder
from sim.engine.transport.paths import NetworkPaths
from sim.engine.variation import Variation
from sim.export.viewer import page as viewer
from sim.faults.kinds import Crash, Partition, Throttle
from sim.protocol.baselines.pbft import Pbft
from sim.protocol.mempool import Mempool
from sim.record.metrics import outcomes
from sim.scenario import geography, sybils
from sim.search.capacity import resources
from sim.study.survival import chain, trials
from sim.world.agents.kinds import GRID_NS
from sim.world.agents.outages import Outages
from sim.world.agents.state import model as agent_state

Patch = pytest.MonkeyPatch


class Plant(NamedTuple):
    """A fault in the product, and the number of a scenario that shows it."""

    plant: Callable[[Patch], None]
    number: int


PLANTS: dict[str, Plant] = {}
"""By the name of the law that must catch it."""


def caught_by(law: str, number: int) -> Callable[[Callable[[Patch], None]], object]:
    """Enter a function as the plant of a law."""
    return lambda plant: PLANTS.setdefault(law, Plant(plant, number)).plant


def _then(patch: Patch, owner: object, name: str, change: Callable[..., Any]) -> None:
    """Pass what a function returns through `change`, which gets its arguments too."""
    sound = getattr(owner, name)
    patch.setattr(owner, name, lambda *args, **keys: change(sound(*args, **keys), *args))


@caught_by("no_message_crosses_a_cut", 12)
def partitions_cut_one_way_only(patch: Patch) -> None:
    sound = Partition.link_rules
    patch.setattr(
        Partition, "link_rules", lambda self, at: sound(dataclasses.replace(self, one_way=True), at)
    )


@caught_by("no_block_crosses_a_cut", 64)
def crashed_validators_keep_running(patch: Patch) -> None:
    patch.setattr(Crash, "switch_node", lambda *args, on: None)


@caught_by("no_bytes_cross_a_cut", 643)
@caught_by("no_request_of_an_agent_crosses_a_cut", 622)
def agents_ignore_link_rules(patch: Patch) -> None:
    patch.setattr(AgentModelFaults, "apply_link_rules", lambda self, now_ns: None)


@caught_by("no_block_exceeds_its_size", 52)
def the_mempool_ignores_the_size(patch: Patch) -> None:
    sound = Mempool.draw_refs
    patch.setattr(
        Mempool, "draw_refs", lambda *args, **keys: sound(*args, **keys | {"size_bytes": None})
    )


@caught_by("no_block_is_empty_without_empty_blocks", 3)
def a_block_is_always_due(patch: Patch) -> None:
    patch.setattr(Pbft, "_is_due", lambda self, parent: True)


@caught_by("no_station_works_longer_than_the_run", 4)
def gateways_get_four_times_the_servers(patch: Patch) -> None:
    def larger(made: Any, *args: Any) -> Any:
        ingress = dataclasses.replace(made.ingress, servers=8)
        return dataclasses.replace(made, ingress=ingress, working_servers=())

    _then(patch, assembly, "agent_parameters", larger)


@caught_by("no_message_is_faster_than_its_lane", 8)
def copies_of_a_broadcast_do_not_queue(patch: Patch) -> None:
    sound = Lane.submit

    def submit(self: Lane, transfer: Transfer, ready_ns: int) -> None:
        transfer.size_bytes //= len(transfer.connections)
        sound(self, transfer, ready_ns)

    patch.setattr(Lane, "submit", submit)


@caught_by("messages_of_a_connection_keep_their_order", 9)
def jitter_reorders_messages(patch: Patch) -> None:
    patch.setattr(MessageOrder, "last_bit_ns", lambda self, sender, to, due, ruled: due + ruled)


@caught_by("no_batches_exceed_their_lane", 181)
def links_take_bits_for_bytes(patch: Patch) -> None:
    sound = access._set_rate
    patch.setattr(access, "_set_rate", lambda lane, rate, top: sound(lane, 8 * rate, 8 * top))


@caught_by("no_edge_exceeds_its_bandwidth", 148)
def batches_bypass_the_graph(patch: Patch) -> None:
    patch.setattr(batches, "FloodedCopies", batches.BatchCopies)


@caught_by("no_tunnel_exceeds_its_bandwidth", 433)
def tunnels_forget_their_backlog(patch: Patch) -> None:
    _then(patch, Tunnel, "enter", lambda *args: 0)


@caught_by("every_request_has_one_outcome", 12)
def refused_requests_count_as_waiting(patch: Patch) -> None:
    _then(patch, outcomes, "outcome_of", lambda found, _: found.replace("refused", "waiting"))


@caught_by("served_transactions_are_in_blocks", 29)
def clients_count_a_commit_twice(patch: Patch) -> None:
    sound = ClientPayload.close_second

    def close_second(self: ClientPayload, now_ns: int) -> None:
        self._latencies += self._latencies
        sound(self, now_ns)

    patch.setattr(ClientPayload, "close_second", close_second)


@caught_by("nothing_is_faster_than_the_network", 1)
def delays_are_halved(patch: Patch) -> None:
    def halved(tables: Any, *args: Any) -> Any:
        return dataclasses.replace(tables, median_ns=tables.median_ns // 2)

    _then(patch, geography, "network_tables", halved)


@caught_by("a_fault_that_does_nothing_changes_nothing", 4)
def a_throttle_takes_one_per_cent_more(patch: Patch) -> None:
    def switch_node(self: Throttle, system: Any, node: int, *, on: bool) -> None:
        system.throttle(node, self.bandwidth_left_ppm * 99 // 100, on=on)

    patch.setattr(Throttle, "switch_node", switch_node)


@caught_by("an_attack_that_does_nothing_changes_nothing", 1)
def attacks_ignore_their_start(patch: Patch) -> None:
    patch.setattr(TimedAttack, "is_on", lambda self, me, now_ns: now_ns < self.end_ns)


@caught_by("renaming_regions_changes_nothing", 23)
def delays_are_listed_in_alphabetical_order(patch: Patch) -> None:
    sound = geography.network_tables

    def network_tables(network: Any, names: Any) -> Any:
        return dataclasses.replace(sound(network, sorted(names)), regions=tuple(names))

    patch.setattr(geography, "network_tables", network_tables)


@caught_by("reordering_a_file_changes_nothing", 85)
def faults_draw_by_their_place_in_the_file(patch: Patch) -> None:
    patch.setattr(resolve, "fault_order", lambda scenario: list(range(len(scenario.faults))))


@caught_by("all_bytes_load_a_machine", 29)
def the_bytes_of_clients_load_no_link(patch: Patch) -> None:
    def nothing(now_ns: int) -> list[int]:
        return []

    _then(
        patch, MachineRows, "__init__", lambda _, rows, *args: setattr(rows, "_submitted", nothing)
    )


@caught_by("a_machine_over_its_capacity_is_overloaded", 71)
def no_machine_is_ever_overloaded(patch: Patch) -> None:
    patch.setattr(MachineAccount, "_overload", lambda *period, **which: [])


@caught_by("a_machine_within_its_capacity_is_not_overloaded", 1)
def links_are_taken_for_a_tenth(patch: Patch) -> None:
    _then(patch, access.AccessLink, "capacity_bytes", lambda size, *args: size // 10)


@caught_by("honest_and_attackers_requests_add_up", 18)
@caught_by("a_flood_adds_no_honest_request", 18)
def floods_count_as_honest(patch: Patch) -> None:
    patch.setattr(outcomes, "_without_attacks", lambda tables, name: tables(name))


@caught_by("without_a_flood_all_requests_are_honest", 1)
def honest_users_lose_their_first_second(patch: Patch) -> None:
    def later(tables: Any, name: str) -> pl.LazyFrame:
        return tables(name).filter(pl.col("second") > 0) if name == "traffic" else tables(name)

    patch.setattr(outcomes, "has_attack_traffic", lambda tables: True)
    patch.setattr(outcomes, "_without_attacks", later)


@caught_by("relieving_the_named_limit_helps", 2)
def the_least_used_resource_is_named(patch: Patch) -> None:
    patch.setattr(RunLimits, "limit", property(lambda self: self.loads[-1]))


@caught_by("relieving_another_resource_does_not_help", 820)
def every_relief_of_hardware_doubles_all_of_it(patch: Patch) -> None:
    sound = resources._with_factors
    twice = {"bandwidth_micro": 2, "agent_workers": 2}
    patch.setattr(resources, "_with_factors", lambda made, **factors: sound(made, **twice))


@caught_by("no_transaction_of_a_client_crosses_a_cut", 55)
def leaders_hear_every_client(patch: Patch) -> None:
    patch.setattr(ClientPayload, "apply_faults", lambda self, links, is_up: None)


def _blame(patch: Patch, chosen: Callable[[list[Cause], tuple[Cause, ...]], list[Cause]]) -> None:
    """Replace the causes of incidents, given all faults and attacks and the real causes."""

    def blamed(incidents: list[Incident], diagnosis: Diagnosis, *period: int) -> list[Incident]:
        suspects = [
            Cause(section, index, item.kind)
            for section in ("faults", "adversaries")
            for index, item in enumerate(getattr(diagnosis.course.scenario, section))
        ]
        return [dataclasses.replace(e, causes=tuple(chosen(suspects, e.causes))) for e in incidents]

    _then(patch, Diagnosis, "between", blamed)


@caught_by("removing_the_named_causes_removes_the_stall", 22)
def the_bystanders_are_blamed(patch: Patch) -> None:
    _blame(patch, lambda suspects, real: [each for each in suspects if each not in real])


@caught_by("a_harmless_decoy_is_never_named", 64)
def everything_in_the_scenario_is_blamed(patch: Patch) -> None:
    _blame(patch, lambda suspects, real: suspects)


@caught_by("planted_causes_are_named_exactly", 0)
def attacks_cannot_be_left_out(patch: Patch) -> None:
    def keeps(variation: Variation, section: str, index: int) -> bool:
        return section == "adversaries" or (section, index) not in variation.left_out

    patch.setattr(Variation, "keeps", keeps)


@caught_by("the_terminal_and_python_agree", 64)
def the_card_omits_troubles(patch: Patch) -> None:
    def calm(card: Card, *args: Any) -> Card:
        return Card(title=card.title, lines=card.lines)

    _then(patch, Result, "card", calm)


@caught_by("the_pages_and_the_bill_agree", 64)
def the_viewer_counts_one_block_more(patch: Patch) -> None:
    sound = viewer.plural
    patch.setattr(viewer, "plural", lambda count, noun: sound(count + (noun == "block"), noun))


@caught_by("the_commands_agree_with_a_long_run_about_a_loss", 2)
def the_quorum_is_taken_never_to_rise(patch: Patch) -> None:
    for module in (chain, trials):
        patch.setattr(module, "highest_level", lambda scenario, absent: 0)


@caught_by("no_retry_without_a_loss_or_a_long_wait", 0)
def timers_run_out_at_once(patch: Patch) -> None:
    _then(patch, agent_state, "retry_waits", lambda waits, *args: [GRID_NS // 10 for _ in waits])


@caught_by("a_cut_off_region_scores_no_better_than_one_that_is_down", 0)
def a_running_gateway_counts_as_service(patch: Patch) -> None:
    patch.setattr(Outages, "links_changed", lambda self, state: None)


@caught_by("adding_a_gateway_strands_no_more_agents", 4)
def the_secondary_ignores_zones(patch: Patch) -> None:
    _then(
        patch, assembly, "agent_parameters", lambda p, *args: dataclasses.replace(p, node_zone=())
    )


@caught_by("a_fault_treats_every_carrier_alike", 22)
def plain_clients_pass_every_link(patch: Patch) -> None:
    sound = NetworkPaths.added_delay_ns
    patch.setattr(
        NetworkPaths,
        "added_delay_ns",
        lambda self, kind, *rest: sound(self, kind, *rest) if kind else 0,
    )


@caught_by("a_dead_peer_slows_no_message_to_the_living", 64)
def dead_peers_are_served_too(patch: Patch) -> None:
    patch.setattr(Connections, "refusals", lambda self, source, targets: {})


@caught_by("splitting_an_attack_keeps_its_fork_or_halt", 0)
def each_entry_attacks_alone(patch: Patch) -> None:
    patch.setattr(attack_objects, "differ_only_in_nodes", lambda first, second: False)
    for module in (coalitions, resolve):
        patch.setattr(module, "places_of_same_kind", lambda adversaries, place: [place])


@caught_by("splitting_a_stake_keeps_its_fork_or_halt", 0)
def the_remainder_of_a_stake_is_lost(patch: Patch) -> None:
    patch.setattr(sybils, "_divided", lambda total, count: [total // count] * count)
