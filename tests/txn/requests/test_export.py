"""Exports for backups on one leader (rule F6)."""

from argosy.txn.protocol.replies import BelowSafePoint
from argosy.txn.requests.export import ExportWithLeases
from tests.txn.support.range_leader import KEY, NOW_TS, OTHER_KEY, make_leader, make_request


def test_incremental_export_cannot_start_below_the_safe_point():
    machine = make_leader()
    machine.safe_point = machine.read_floor = 10
    for after, is_refused in ((0, False), (9, True), (10, False)):
        request = make_request(machine, ExportWithLeases(KEY, OTHER_KEY, after, NOW_TS, 0))
        assert (machine.read(request, 0.0).reply == BelowSafePoint(10)) is is_refused
