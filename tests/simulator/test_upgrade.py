"""The rise of the cluster version under faults."""

from collections import Counter

from tests.simulator.upgrade_scenario import rolling_upgrade


def test_version_rises_only_when_no_member_can_have_the_old_release():
    totals = sum(map(rolling_upgrade, range(4)), Counter())
    assert totals["accepted"] == 4
    assert totals["rollbacks"] and totals["refused"] and totals["faults"]
