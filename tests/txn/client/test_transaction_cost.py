"""What a transaction's scans cost, however much it has read and written before."""

import pytest

from argosy.node.base.coroutine import Send
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.transaction import KvTransaction
from argosy.txn.protocol.replies import ScanResponse
from argosy.txn.requests.read import ScanRequest
from tests.ranges.support.router_harness import RouterHarness
from tests.work import lines_of

S = 30 << 16


def begun(rows: int = 0) -> tuple[RouterHarness, KvTransaction]:
    """A transaction over a range that holds so many rows."""
    there = [(b"\x10%06d" % number, b"") for number in range(rows)]

    def answer(send: Send) -> ScanResponse | None:
        scan = send.message
        if type(scan) is not ScanRequest:
            return None
        found = sorted((row for row in there if scan.start <= row[0] < scan.end), reverse=scan.reverse)
        if not 0 < scan.limit < len(found):
            return ScanResponse(S, tuple(found), None)
        last = found[scan.limit - 1][0]
        return ScanResponse(S, tuple(found[: scan.limit]), last if scan.reverse else last + b"\0")

    stage = RouterHarness(answer)
    return stage, KvDatabase(stage.router).begin()


@pytest.mark.parametrize("reverse", [False, True])
def test_a_scan_with_a_limit_does_not_go_through_all_that_was_written(reverse: bool) -> None:
    def cost(writes: int) -> int:
        stage, transaction = begun()
        for number in range(writes):
            transaction.put(b"%06d" % number, b"")
        stage.run(transaction.scan(limit=1))  # this one brings them into order
        return lines_of(lambda: stage.run(transaction.scan(limit=2, reverse=reverse)))

    assert cost(1000) < cost(10) * 1.5


@pytest.mark.parametrize("reverse", [False, True])
def test_own_deletions_do_not_cost_a_message_each(reverse: bool) -> None:
    stage, transaction = begun(1001)
    kept = 0 if reverse else 1000
    for number in range(1001):
        if number != kept:
            transaction.delete(b"%06d" % number)
    assert stage.run(transaction.scan(limit=1, reverse=reverse)) == [(b"%06d" % kept, b"")]
    assert len(stage.messages(ScanRequest)) <= 11


def test_many_scans_apart_cost_as_many_times_what_one_does() -> None:
    def cost(scans: int) -> int:
        stage, transaction = begun()

        def act() -> None:
            for number in range(scans):
                stage.run(transaction.scan(b"%06d" % number, b"%06d\1" % number))

        return lines_of(act)

    assert cost(800) < cost(200) * 4 * 1.2


def test_a_part_remembers_what_it_has_changed_and_no_more_and_nothing_when_it_is_over() -> None:
    stage, transaction = begun()
    transaction.write_many({b"%06d" % number: b"" for number in range(1000)})

    def part():
        transaction.write_many({b"000001": b"new", b"a": b""})
        return len(transaction._savepoint._undo_log)
        yield

    assert stage.run(transaction.with_savepoint(part())) == 2
    assert transaction._savepoint is None
