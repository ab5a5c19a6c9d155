"""The cost of a transaction's scans must not depend on how much it has already read and written."""

import pytest

from argosy.node.base.coroutine import Send
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.replies import ScanResponse
from argosy.txn.requests.read import ScanRequest
from tests.ranges.support.router_harness import RouterHarness
from tests.work import lines_of

START_TS = 30 << 16


def begin(rows: int = 0) -> tuple[RouterHarness, KvTransaction]:
    """Begin a transaction on a range that holds `rows` rows."""
    stored = [(b"\x10%06d" % number, b"") for number in range(rows)]

    def respond(send: Send) -> ScanResponse | None:
        scan = send.message
        if type(scan) is not ScanRequest:
            return None
        matching = sorted((row for row in stored if scan.start <= row[0] < scan.end), reverse=scan.reverse)
        if not 0 < scan.limit < len(matching):
            return ScanResponse(START_TS, tuple(matching), None)
        last = matching[scan.limit - 1][0]
        return ScanResponse(START_TS, tuple(matching[: scan.limit]), last if scan.reverse else last + b"\0")

    harness = RouterHarness(respond)
    return harness, KvDatabase(harness.router).begin()


@pytest.mark.parametrize("reverse", [False, True])
def test_limited_scan_does_not_iterate_over_all_buffered_writes(reverse: bool) -> None:
    def cost(writes: int) -> int:
        harness, transaction = begin()
        for number in range(writes):
            transaction.put(b"%06d" % number, b"")
        harness.run(transaction.scan(limit=1))  # The first scan sorts the buffered writes.
        return lines_of(lambda: harness.run(transaction.scan(limit=2, reverse=reverse)))

    assert cost(1000) < cost(10) * 1.5


@pytest.mark.parametrize("reverse", [False, True])
def test_own_deletes_do_not_cost_one_request_each(reverse: bool) -> None:
    harness, transaction = begin(1001)
    kept = 0 if reverse else 1000
    for number in range(1001):
        if number != kept:
            transaction.delete(b"%06d" % number)
    assert harness.run(transaction.scan(limit=1, reverse=reverse)) == [(b"%06d" % kept, b"")]
    assert len(harness.messages(ScanRequest)) <= 11


def test_cost_of_disjoint_scans_is_linear() -> None:
    def cost(scans: int) -> int:
        harness, transaction = begin()

        def run_scans() -> None:
            for number in range(scans):
                harness.run(transaction.scan(b"%06d" % number, b"%06d\1" % number))

        return lines_of(run_scans)

    assert cost(800) < cost(200) * 4 * 1.2


def test_savepoint_logs_only_its_own_changes_and_is_released() -> None:
    harness, transaction = begin()
    transaction.write_many({b"%06d" % number: b"" for number in range(1000)})

    def body():
        transaction.write_many({b"000001": b"new", b"a": b""})
        return len(transaction.state.writes.savepoint._undo_log)
        yield

    assert harness.run(transaction.with_savepoint(body())) == 2
    assert transaction.state.writes.savepoint is None
