"""The validation suite: closed forms have textbook values, bands tell right from wrong."""

from __future__ import annotations

import polars as pl
import pytest

from sim.engine.agents.parameters import agent_model_inputs
from sim.scenario.sections.protocols import CRETO
from sim.world.agents.model import AgentModel
from sim.world.agents.settings import Ingress
from sim.world.chance import Chance
from sim.world.crypto.suites import SIGNATURE_BYTES
from tests.paper.theory import closed_forms, components, systems
from tests.paper.theory.block_costs import ProtocolComparison, measure
from tests.paper.theory.rows import COLUMNS, SIGMAS, ComparedValue, frame, judged, table
from tests.world.agents import scripts
from tests.world.agents.reference.model import Reference


def test_closed_forms_have_their_textbook_values() -> None:
    assert closed_forms.erlang_c(1, 0.7) == pytest.approx(0.7)  # M/M/1: the utilisation
    assert closed_forms.erlang_c(2, 1.0) == pytest.approx(1 / 3)
    assert closed_forms.wait_m_m_c(1, 0.5) == pytest.approx(1.0)
    assert closed_forms.wait_m_d_1(0.5) == pytest.approx(0.5)  # half of M/M/1's
    assert closed_forms.clique_units(4, 1) == 19
    assert closed_forms.chained_clique_units(4, 1) == 26
    assert closed_forms.blocked(1.0) == 0.5
    assert closed_forms.fastest(3, 3) == pytest.approx(1 + 1 / 2 + 1 / 3)


def row(expected: float, found: float, error: float, slack: float = 0.0) -> ComparedValue:
    return ComparedValue("part", "case", 1.0, expected, found, error, 10, slack)


def test_a_row_holds_within_its_band_and_not_beyond() -> None:
    near, far = 10 + SIGMAS * 0.99, 10 + SIGMAS * 1.01
    rows = [row(10, near, 1), row(10, far, 1), row(10, far, 1, 0.1), row(10, 10.01, 0)]
    found = judged(frame(rows))
    assert found["holds"].to_list() == [True, False, True, False]
    assert found["off"][0] == pytest.approx(SIGMAS * 0.99)
    assert found["off"][3] == 0.0
    told = table(frame(rows)).row(0, named=True)
    assert (told["cases"], told["hold"]) == (4, 2)
    assert told["band"] == pytest.approx((SIGMAS + 0.1) * 10, rel=1e-3)
    assert list(frame([]).columns) == list(COLUMNS)


@pytest.mark.integration
def test_stations_meet_their_laws_and_no_others() -> None:
    found = components.stations(40_000)
    assert judged(found)["holds"].all()
    swapped = found.filter(case="M/D/1").with_columns(expected=2 * pl.col("expected"))
    assert not judged(swapped)["holds"].any()


def test_the_tail_that_is_cut_is_the_only_delay_that_is_off() -> None:
    found = judged(components.delays(5_000))
    assert found.height == 240
    assert found.filter(~pl.col("holds"))["part"].to_list() == ["delays, cut"]
    assert not judged(found.select(*COLUMNS).with_columns(pl.col("expected") * 1.2))["holds"].any()


@pytest.mark.integration
def test_the_registry_meets_its_laws() -> None:
    found = components.registry()
    assert judged(found)["holds"].all()
    assert set(found["part"]) == {"registry: refused", "registry: quorum", "registry: hottest"}


@pytest.mark.integration
def test_a_block_takes_the_papers_delays_and_messages() -> None:
    found = systems.steps((6,))
    assert judged(found)["holds"].all()
    assert found.height == 2 * len(systems.DELAYS)
    longer = found.filter(part="delays a block").with_columns(pl.col("expected") + 1)
    assert not judged(longer)["holds"].any()


@pytest.mark.slow
def test_columns_and_one_process_a_message_give_the_same_rows() -> None:
    """The gateways are at 90 % utilisation, the highest that the suite compares with theory."""
    ingress = Ingress(servers=1, service_ns=systems.INGRESS_NS)
    asked = systems._population(systems.RATES_NHZ[-1], ingress, 10)
    chance = Chance(asked.seed, 0)
    tables = []
    for implementation in (AgentModel, Reference):
        model = implementation(*agent_model_inputs(asked, chance), chance)
        model.advance(asked.duration_ns)
        tables.append(scripts.rows(model.drain(final=True)))
    assert tables[0] == tables[1]
    assert tables[0]["samples"].total() > 3_000


def test_each_message_carries_at_least_a_signature() -> None:
    block = measure(CRETO, 4, ProtocolComparison())
    assert block["bytes"] > block["messages"] * SIGNATURE_BYTES > 0
