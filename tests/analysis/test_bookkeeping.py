"""Which columns of a list of validators make groups that can fail together."""

from __future__ import annotations

import json

import pytest

import sim
from sim.analysis.bookkeeping import bookkeeping_in


@pytest.mark.parametrize(
    ("label", "values", "kind"),
    [
        ("unbonding_height", ["0", "5000"], "figures"),
        ("unbonding_time", ["1970-01-01T00:00:00Z", "2024-05-11T08:00:00.123+02:00"], "figures"),
        ("commission.commission_rates.max_rate", ["0.20", "1.00"], "figures"),
        ("jailed_until", ["never", "2024-05-11 08:00 UTC"], "figures"),
        ("created", ["Mar 3, 2024", "Mon, 4 Mar 2024 10:00:00 GMT"], "figures"),
        ("unbonding_ids", ["[12, 13]", "[7]"], "figures"),
        ("featureSet", ["4215500110", "1142"], "figures"),
        ("rack_count", ["1", "2"], "figures"),
        ("region_latency_ms", ["12", "80"], "figures"),
        ("operator_address", ["valoper1", "valoper2"], "addresses"),
        ("withdrawal_credentials", ["0x" + "ab" * 20, "0x" + "cd" * 20], "addresses"),
        ("description.website", ["a.example", "b.example"], "addresses"),
        ("status", ["active", "exiting"], "status"),
        ("description.details", ["We stake.", "So do we."], "descriptions"),
        ("hoster", ["OVH", "Hetzner"], None),
        ("Anbieter", ["OVH", "1&1"], None),
        ("client_version", ["1.18", "2.0"], None),
        ("ASN", ["24940", "16276"], None),
        ("autonomous_system_number", ["24940", "16276"], None),
        ("data_center_key", ["24940-DE-Falkenstein", "16276-FR-Roubaix"], None),
        ("ip_country", ["DE", "FR"], None),
        ("time_zone", ["Europe/Berlin", "UTC"], None),
        ("rack", ["1", "2"], None),
        ("operator", ["0x" + "ab" * 20, "0x" + "cd" * 20], None),
    ],
)
def test_the_name_and_the_values_tell_bookkeeping(label, values, kind):
    assert bookkeeping_in(label, values) == kind


def test_a_cosmos_list_is_grouped_by_hoster_and_not_by_heights_or_times(tmp_path):
    rows = [
        {
            "operator_address": f"valoper{at}",
            "status": "BOND_STATUS_BONDED",
            "tokens": str(1000 + at),
            "description": {"moniker": f"node {at}"},
            "hoster": "ABCD"[at % 4],
            "unbonding_height": str(0 if at < 5 else 1000 * at),
            "unbonding_time": "1970-01-01T00:00:00Z" if at < 4 else f"2024-0{at}-11T08:00:00Z",
        }
        for at in range(8)
    ]
    (file := tmp_path / "v.json").write_text(json.dumps({"validators": rows}))
    scenario = {"validators": {"file": str(file)}, "ledger": {"min_stake": 1}}
    found = sim.resilience(scenario, simulate=False)
    assert [each.label for each in found.groupings if each.label] == ["hoster"]
    assert "unbonding" not in repr(found)
    assert "Not used for grouping: 2 columns containing figures" in " ".join(repr(found).split())
    left_out = found.values()["left_out"]
    assert left_out["unbonding_height"] == left_out["unbonding_time"] == "figures"
    assert sim.resilience(scenario, by="unbonding_height", simulate=False).fewest(
        "unbonding_height"
    ) == ["0"]
