"""For each law, a fault that is planted in the product, and a scenario on which the law catches it.

The numbers are those of seed 1. After a change to the generator, find a new number with
`python -m tests.laws --law NAME --plant NAME`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import Any, NamedTuple

import pytest

from sim.engine.agents import parameters
from sim.engine.attacks.attach import TimedAttack
from sim.engine.faults import resolve
from sim.engine.faults.on_plane import PlaneFaults
from sim.engine.validators.clients import ClientPayload
from sim.faults.kinds import Crash, Partition, Throttle
from sim.record import outcomes
from sim.scenario import geography
from sim.world.cloud.tunnels import Tunnel
from sim.world.network import stations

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


@caught_by("no_message_crosses_a_cut", 0)
def partitions_cut_one_way_only(patch: Patch) -> None:
    sound = Partition.link_rules
    patch.setattr(
        Partition, "link_rules", lambda self, at: sound(dataclasses.replace(self, one_way=True), at)
    )


@caught_by("no_block_crosses_a_cut", 0)
def crashed_validators_keep_running(patch: Patch) -> None:
    patch.setattr(Crash, "switch_node", lambda *args, on: None)


@caught_by("no_bytes_cross_a_cut", 0)
@caught_by("no_request_of_an_agent_crosses_a_cut", 0)
def agents_ignore_link_rules(patch: Patch) -> None:
    patch.setattr(PlaneFaults, "rules_changed", lambda self, now_ns: None)


@caught_by("no_station_works_longer_than_the_run", 0)
def gateways_get_four_times_the_servers(patch: Patch) -> None:
    def larger(made: Any, *args: Any) -> Any:
        return dataclasses.replace(made, ingress=dataclasses.replace(made.ingress, servers=8))

    _then(patch, parameters, "plane_parameters", larger)


@caught_by("no_message_is_faster_than_its_lane", 0)
def copies_of_a_broadcast_do_not_queue(patch: Patch) -> None:
    sound = stations.Lane.send

    def send(self: stations.Lane, now_ns: int, size_bytes: int, flow: int = 0) -> int:
        return min(sound(self, now_ns, size_bytes, flow), now_ns + self.service_ns(size_bytes))

    patch.setattr(stations.Lane, "send", send)


@caught_by("no_batches_exceed_their_lane", 0)
def links_take_bits_for_bytes(patch: Patch) -> None:
    _then(patch, stations, "serialisation_ns", lambda time_ns, *args: -(-time_ns // 8))


@caught_by("no_tunnel_exceeds_its_bandwidth", 0)
def tunnels_forget_their_backlog(patch: Patch) -> None:
    _then(patch, Tunnel, "carry", lambda _, tunnel, *args: setattr(tunnel, "backlog_ns", 0))


@caught_by("every_request_has_one_outcome", 0)
def refused_requests_count_as_waiting(patch: Patch) -> None:
    _then(patch, outcomes, "outcome_of", lambda found, _: found.replace("refused", "waiting"))


@caught_by("served_transactions_are_in_blocks", 0)
def clients_count_a_commit_twice(patch: Patch) -> None:
    sound = ClientPayload.close_second

    def close_second(self: ClientPayload, now_ns: int) -> None:
        self._latencies += self._latencies
        sound(self, now_ns)

    patch.setattr(ClientPayload, "close_second", close_second)


@caught_by("nothing_is_faster_than_the_network", 0)
def delays_are_halved(patch: Patch) -> None:
    def halved(tables: Any, *args: Any) -> Any:
        return dataclasses.replace(tables, median_ns=tables.median_ns // 2)

    _then(patch, geography, "network_tables", halved)


@caught_by("a_fault_that_does_nothing_changes_nothing", 0)
def a_throttle_takes_one_per_cent_more(patch: Patch) -> None:
    def switch_node(self: Throttle, system: Any, node: int, *, on: bool) -> None:
        system.throttle(node, self.bandwidth_left_ppm * 99 // 100, on=on)

    patch.setattr(Throttle, "switch_node", switch_node)


@caught_by("an_attack_that_does_nothing_changes_nothing", 0)
def attacks_ignore_their_start(patch: Patch) -> None:
    patch.setattr(TimedAttack, "is_on", lambda self, me, now_ns: now_ns < self.end_ns)


@caught_by("renaming_regions_changes_nothing", 0)
def delays_are_listed_in_alphabetical_order(patch: Patch) -> None:
    sound = geography.network_tables

    def network_tables(network: Any, names: Any) -> Any:
        return dataclasses.replace(sound(network, sorted(names)), regions=tuple(names))

    patch.setattr(geography, "network_tables", network_tables)


@caught_by("reordering_a_file_changes_nothing", 0)
def faults_draw_by_their_place_in_the_file(patch: Patch) -> None:
    patch.setattr(resolve, "fault_order", lambda scenario: list(range(len(scenario.faults))))
