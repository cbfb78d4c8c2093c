"""Every metric has a title for people, which replaces its name in what they read."""

from __future__ import annotations

import pytest

from sim.analysis.formatting import in_words, metric_label
from sim.analysis.results import metric_of
from sim.record.metrics.catalogue import METRICS
from sim.scenario.sections.checks import DIMENSION, UTILISATIONS


def test_every_metric_has_a_title_of_its_own() -> None:
    titles = [metric.title for metric in METRICS]
    assert all(titles)
    assert len(set(titles)) == len(titles)
    assert [title for title in titles if set(title) & set("_`")] == []


def test_a_metric_can_be_asked_for_by_its_title() -> None:
    assert [metric_of(metric.title).name for metric in METRICS] == [m.name for m in METRICS]


def test_every_name_in_expect_is_replaced_by_a_title() -> None:
    titles = {metric.title for metric in METRICS}
    for name in [*DIMENSION, *UTILISATIONS]:
        title = metric_label(name)
        assert title in titles or title.startswith("utilisation of the busiest "), name
        assert in_words(f"{name} at least 1") == f"{title} at least 1"


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("level_ups at least 1", "quorum increases at least 1"),
        ("point 2, timeouts at most 3", "point 2, view timeouts at most 3"),
        ("commit_latency_p99.9 at most 2 s", "99.9th percentile commit latency at most 2 s"),
        ("commit_latency_p91 at most 2 s", "91st percentile commit latency at most 2 s"),
        ("commit_share in aws:us-east-1", "share of transactions committed in aws:us-east-1"),
        ("vote_safety holds", "vote safety holds"),
        ("see quorum.liveness_guard or `level_ups`", "see quorum.liveness_guard or `level_ups`"),
    ],
)
def test_a_line_of_a_verdict_reads_as_words(line: str, words: str) -> None:
    assert in_words(line) == words


def test_the_title_of_a_regional_metric_names_its_region() -> None:
    name = "commit_latency_p95_in_aws:us-east-1_ns"
    assert metric_label(name) == "95th percentile commit latency in aws:us-east-1"
