"""A node's table of locks and turns, its ranking, the graph of waits, and the validation of their requests."""

from itertools import product

import pytest

from argosy.txn.contention import modes
from argosy.txn.contention.lock_messages import LockAndRead, LockKeys, ReportWait, UnlockKeys
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.contention.messages import RANKED_KEYS_MAX, AwaitTurn, EndTurn, GetContendedKeys
from argosy.txn.contention.modes import KEY_SHARE, NO_KEY_UPDATE, PREFIX_EXCLUSIVE, PREFIX_SHARE, SHARE, TURN, UPDATE
from argosy.txn.contention.ranking import FORGET_SECONDS, ContentionRanking
from argosy.txn.contention.records import Waiter
from argosy.txn.contention.wait_graph import WaitGraph
from argosy.txn.requests.check import CheckKeys
from argosy.txn.requests.locked_commit import LockedCommit
from argosy.txn.requests.write import OnePhaseCommit
from tests.work import lines_of

PREFIX, KEY, OTHER_KEY = b"\x10t", b"\x10tk", b"\x10tl"
REQUEST = AwaitTurn(KEY, 1, bytes(16), 1.0, False, False)
LOCK = LockKeys(bytes(16), 1, KEY, (KEY,), UPDATE, 0, True, 0, 0.5, 0, 1)
WRITE = OnePhaseCommit(bytes(16), 1, 1, 1, (), (), ((KEY, b""),))
COMMIT = LockedCommit(WRITE, CheckKeys((KEY,), (1,), 0), bytes(16), 9)


def join(table, priority, mode, key=KEY, inside=0):
    """Ask for a lock that lasts a second, as the service does, and return the request."""
    owner = table.owner(bytes([priority]), priority)
    waiter = Waiter(owner, key, mode, priority, 1.0, inside)
    if table.try_in_order(owner, key, mode, priority, inside):
        waiter.granted, owner.expires_at = True, 1.0
    else:
        table.enqueue(waiter)
    return waiter


def conflict_matrix(listed):
    return ["".join("x" if modes.conflicts(row) & column else "." for column in listed) for row in listed]


def test_conflicts_are_those_of_postgresql():
    assert conflict_matrix([KEY_SHARE, SHARE, NO_KEY_UPDATE, UPDATE]) == ["...x", "..xx", ".xxx", "xxxx"]
    tables = [1 << bit for bit in range(4, 10)]
    assert conflict_matrix(tables) == [".....x", "...xxx", "..xxxx", ".xx.xx", ".xxxxx", "xxxxxx"]
    for first, second in product([1 << bit for bit in range(11)], repeat=2):
        assert bool(modes.conflicts(first) & second) == bool(modes.conflicts(second) & first)


def test_release_serves_waiters_by_rank_and_all_that_pass_no_rival():
    table = LockTable()
    requests = [(5, UPDATE), (9, SHARE), (7, UPDATE), (3, SHARE), (4, SHARE)]
    holder, late, writer, *early = (join(table, *each) for each in requests)
    table.remove(holder.owner, 0.0)
    assert [each.granted for each in (*early, writer, late)] == [True, True, False, False]
    newcomer = join(table, 10, SHARE)
    for each in early:
        table.remove(each.owner, 0.0)
    assert writer.granted and not late.granted and not newcomer.granted
    table.remove(writer.owner, 0.0)
    assert late.granted and newcomer.granted
    for each in (late, newcomer):
        table.remove(each.owner, 0.0)
    assert not table.queues and not table.owners


@pytest.mark.parametrize("mode", [TURN, UPDATE])
def test_work_for_one_commit_does_not_grow_with_the_queue(mode):
    def work(length):
        table = LockTable()
        holder, *_ = (join(table, priority, mode) for priority in range(1, length))
        return lines_of(lambda: (join(table, 255, mode), table.expire_turn(KEY, 0.0), table.remove(holder.owner, 0.0)))

    assert work(250) < 1.1 * work(10)


def test_holder_raises_and_lowers_its_mode_past_waiters():
    table = LockTable()
    holder, waiter = join(table, 5, KEY_SHARE | SHARE), join(table, 1, NO_KEY_UPDATE)
    assert join(table, 5, UPDATE).granted and not waiter.granted
    table.release(holder.owner, [KEY], KEY_SHARE, 0.0)
    assert waiter.granted and holder.owner.held == {KEY: KEY_SHARE}


def test_request_for_the_next_range_of_a_prefix_waits_for_keys_that_have_moved_here():
    table = LockTable()
    assert join(table, 1, PREFIX_SHARE, PREFIX).granted
    writer = table.owner(b"\x02", 2)
    table.grant(writer, KEY, UPDATE)
    again = join(table, 1, PREFIX_SHARE, PREFIX)
    assert not again.granted
    table.release(writer, [KEY], 0, 0.0)
    table.expire((), 0.0)
    assert again.granted


def test_waiter_for_a_prefix_holds_back_new_writers_but_not_those_that_it_waits_for():
    table = LockTable()
    writer, whole = join(table, 1, UPDATE), join(table, 2, PREFIX_SHARE, PREFIX)
    assert join(table, 1, UPDATE, OTHER_KEY, inside=UPDATE).granted
    newcomer = join(table, 3, UPDATE, b"\x10tm")
    assert join(table, 4, SHARE, b"\x10tn").granted and join(table, 4, UPDATE, b"\x10u").granted
    table.remove(writer.owner, 0.0)
    table.expire([], 0.0)
    assert whole.granted and not newcomer.granted
    table.remove(whole.owner, 0.0)
    assert newcomer.granted and not table.prefixes


@pytest.mark.parametrize(
    ("mode", "key", "delays_put", "delays_delete"),
    [(KEY_SHARE, KEY, False, True), (SHARE, KEY, True, True), (PREFIX_EXCLUSIVE, PREFIX, True, True)],
)
def test_lock_delays_the_writes_of_others_that_it_conflicts_with(mode, key, delays_put, delays_delete):
    table = LockTable()
    join(table, 5, mode, key)
    assert [table.write_blocker(KEY, each, 7) is not None for each in (False, True)] == [
        delays_put,
        delays_delete,
    ]
    assert table.write_blocker(KEY, True, 5) is None


@pytest.mark.parametrize("mode", [modes.PUT, modes.DELETE])
def test_write_that_has_waited_delays_no_other_write(mode):
    table = LockTable()
    assert join(table, 5, mode).granted
    assert [table.write_blocker(KEY, each, 7) for each in (False, True)] == [None, None]


def test_turn_passes_to_the_oldest_live_waiter_when_the_holder_writes():
    table = LockTable()
    holder, young, dead, old = (join(table, priority, TURN) for priority in (5, 9, 1, 3))
    table.expire([dead.owner], 0.0)
    table.end_turns([(KEY, b"")], 9, 0.0)
    assert list(table.queues[KEY].holders) == [holder.owner]
    table.end_turns([(KEY, b"")], 5, 0.0)
    assert old.granted and not young.signal.is_set and dead.signal.is_set and not dead.granted


def test_holder_expires_unless_it_is_renewed():
    table = LockTable()
    holder, waiter = join(table, 5, TURN), join(table, 1, TURN)
    holder.owner.expires_at = 1.9
    table.expire([], 1.8)
    assert not waiter.granted
    table.expire([], 2.0)
    assert waiter.granted and waiter.owner.expires_at == 3.0


def test_waiters_of_equal_rank_keep_their_order_when_they_ask_again():
    table = LockTable()
    holder = join(table, 1, UPDATE)
    owners = [table.owner(bytes([priority]), priority) for priority in (4, 2, 3)]
    for owner in (*owners, *reversed(owners)):
        table.enqueue(Waiter(owner, KEY, UPDATE, 7, 1.0))
    for ending, following in zip((holder.owner, *owners), owners, strict=False):
        table.remove(ending, 0.0)
        assert list(table.holders(KEY)) == [following]


def test_repeated_request_replaces_the_earlier_one():
    table = LockTable()
    holder, first, second = (join(table, priority, TURN) for priority in (1, 2, 2))
    assert first.signal.is_set
    table.withdraw(first)
    table.remove(holder.owner, 0.0)
    assert second.granted and not first.granted


@pytest.mark.parametrize("protection", [0, modes.PROTECTION])
def test_only_a_protected_turn_keeps_out_the_writes_and_locks_of_other_transactions(protection):
    table = LockTable()
    owner = join(table, 5, TURN | protection).owner
    for priority in (7, 0):
        assert table.write_blocker(KEY, False, priority) is (owner if protection else None)
    assert table.write_blocker(KEY, False, 5) is None
    assert join(table, 7, NO_KEY_UPDATE).granted == (not protection)
    assert table.try_in_order(table.owner(b"own lock", 5), KEY, NO_KEY_UPDATE, 9) == bool(protection)


def test_cycle_fails_one_member_once_all_its_waits_were_seen_together():
    graph, edges = WaitGraph(), [(b"a", b"b"), (b"b", b"c"), (b"c", b"a")]
    cycles = [graph.report(party, 1, (blocker,), now) for now, (party, blocker) in enumerate(3 * edges)]
    assert cycles == [*7 * [()], (b"b", b"c", b"a"), ()]


def test_session_that_meets_a_lock_of_its_earlier_transaction_waits_until_that_expires():
    graph = WaitGraph()
    assert not any(graph.report(b"a", 1, (b"a", b"b"), now) for now in (0.0, 0.5, 1.0, 1.5))


def test_wait_that_has_ended_closes_no_cycle():
    graph = WaitGraph()
    graph.report(b"a", 1, (b"b",), 0.0)
    assert not any(graph.report(b"b", 1, (b"a",), now) for now in (0.5, 1.0, 1.5))


@pytest.mark.parametrize("late_at", [1.0, 1.1])
def test_late_report_closes_no_cycle(late_at):
    graph = WaitGraph()
    graph.report(b"a", 1, (b"b",), 0.0)
    graph.report(b"b", 1, (b"a",), 1.0)
    assert not graph.report(b"a", 1, (b"b",), late_at)
    assert not any(graph.report(b"b", 1, (b"a",), now) for now in (1.5, 2.0, 2.5))


def test_ranking_keeps_hot_keys_among_many_cold_ones_and_forgets():
    ranking = ContentionRanking()
    ranking.record(KEY, 100, 50.0, 0.0)
    for number in range(10 * RANKED_KEYS_MAX):
        ranking.record(b"%d" % number, 1, 0.01, 1.0)
        assert len(ranking.totals) <= RANKED_KEYS_MAX
    first, second = ranking.top(2, 2.0, {KEY: 7})
    assert (first.key, first.waiting, second.waiting) == (KEY, 7, 0) and first.mean_waiting > second.mean_waiting
    assert ranking.top(2, 1.0 + FORGET_SECONDS, {}) == ()


@pytest.mark.parametrize(
    "message",
    [
        REQUEST.replace(key=b""),
        REQUEST.replace(priority=-1),
        REQUEST.replace(seconds=60.0),
        REQUEST.replace(seconds=float("nan")),
        LOCK.replace(keys=()),
        LOCK.replace(modes=TURN),
        LOCK.replace(modes=UPDATE | PREFIX_SHARE),
        LOCK.replace(modes=PREFIX_SHARE, keys=(KEY, OTHER_KEY)),
        LOCK.replace(wait_seconds=float("nan")),
        LOCK.replace(inside=1 << 40),
        LOCK.replace(inside=-1),
        LOCK.replace(at=b""),
        LockAndRead(**LOCK.replace(keys=(KEY, OTHER_KEY)).as_dict()),
        COMMIT.replace(owner_id=b"short"),
        COMMIT.replace(commit=WRITE.replace(writes=())),
        COMMIT.replace(commit=WRITE.replace(reads=(KEY,))),
        COMMIT.replace(dependencies=CheckKeys((KEY,), (), 0)),
        UnlockKeys(b"short", KEY, (), 0),
        ReportWait(bytes(16), 1, (b"not a party",)),
        EndTurn(KEY, 1, bytes(1000)),
        GetContendedKeys(RANKED_KEYS_MAX + 1),
    ],
)
def test_invalid_requests_are_rejected(message):
    with pytest.raises(ValueError):
        message.check()
