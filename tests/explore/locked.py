"""The scenarios for commits with locks (rules N13 and C9), and for the end of a commit (rules X7 and X8)."""

from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.state.split import Split
from argosy.testing.checkers.history import Outcome
from argosy.txn.contention.modes import KEY_SHARE, SHARE
from argosy.txn.coordinator.ending import HOLD_SECONDS, EndTxn
from argosy.txn.protocol.replies import PrewriteResponse
from argosy.txn.requests.locked_commit import CheckedPrewrite
from tests.explore.plain import ROUND_SECONDS
from tests.explore.play import Play, Trap, by_name
from tests.explore.stage import A1, A2, A3, B1, B2, B3, CATALOG, KEYS, V3


def locked_commit(play: Play) -> None:
    """A commit writes two ranges and has a lock in the third. One message for each node ends it."""
    writer = play.do(play.begin().lock(SHARE, A1).update(A2, A3))
    play.explore()
    play.do(writer.commit())
    play.settle()
    play.expect(play.sent["EndTxn"] == 2 and not play.sent["ResolveIntents"], "each node gets one message")
    play.expect(not any(table.owners for table in play.stage.lock_tables()), "the commit releases its locks")
    play.sleep(HOLD_SECONDS)
    play.expect(not play.stage.has_intent(*KEYS), "the intents are resolved without a reader")


def nowait(play: Play) -> None:
    """A lock with NOWAIT follows the reply to a commit, and reaches its node before the release."""
    writer = play.start(play.begin().lock(SHARE, A1).update(A2, A3).commit())
    news = play.catch(EndTxn, target=1)
    play.do(writer)
    play.explore()
    follower = play.start(play.begin().lock_nowait(A1))
    play.sleep(ROUND_SECONDS)
    play.release(news)
    play.do(follower.commit())
    play.expect(follower.outcome is Outcome.OK, "NOWAIT passes the lock of a committed transaction")


def lost_locks(play: Play) -> None:
    """Two transactions hold the same lock. One commits in one range, and the other across two."""
    across = play.do(play.begin().update(A2, A3))
    play.lose_locks()
    within = play.do(play.begin().update(A3))
    play.lose_locks()
    play.explore()
    play.start(within.commit())
    play.sleep(ROUND_SECONDS)
    play.start(across.commit())


def locked_lost_reply(play: Play) -> None:
    """A reader recovers a commit, so the repeated prewrite fails its check, and the coordinator asks for an abort."""
    play.start(play.begin().update(A2, A3).commit())
    play.catch(PrewriteResponse)
    play.explore()
    play.do(play.begin().read(A3).commit())


def _delete_parent(play: Play, parent: bytes) -> None:
    child = play.do(play.begin().lock(KEY_SHARE, parent).update(A2, A3))
    play.lose_locks()
    deleter = play.do(play.begin().read(parent, A2).write(None, parent))
    play.explore()
    play.start(deleter.commit())
    play.start(child.commit())


def key_share_written(play: Play) -> None:
    """A key whose KEY SHARE lock is lost is deleted, in a range that the holder writes."""
    _delete_parent(play, B3)


def key_share_unwritten(play: Play) -> None:
    """A key whose KEY SHARE lock is lost is deleted, in a range that the holder does not write."""
    _delete_parent(play, B1)


def key_share_split(play: Play) -> None:
    """A split takes a dependency away from the prewrite that was to check it, and an older transaction deletes it."""
    child = play.do(play.begin().lock(KEY_SHARE, B3).update(A2, A3))
    play.lose_locks()
    play.wait(play.administer(AdminSplit(B3)))
    deleter = play.do(play.begin().read(B3).write(None, B3))
    play.start(child.commit())
    prewrite = play.catch(CheckedPrewrite)
    play.explore()
    play.release(prewrite)
    play.do(child)
    play.start(deleter.commit())


def pushed_skew(play: Play) -> None:
    """A transaction changes a dependency after its check, and pushes the commit above that change."""
    writer = play.do(play.begin().lock(SHARE, B2).update(A2, A3))
    play.lose_locks()
    play.start(writer.commit())
    prewrite = play.catch(CheckedPrewrite)
    rival = play.do(play.begin().read(A3).append(B2))
    play.explore()
    play.start(rival.commit())
    play.release(prewrite)


def single_statement(play: Play) -> None:
    """A statement commits from its own snapshot, below a later change of a dependency."""
    writer = play.do(play.begin().lock(SHARE, B3).update(A2, A3)).as_one_statement()
    play.lose_locks()
    rival = play.do(play.begin().append(B3))
    play.explore()
    play.start(writer.commit())
    play.sleep(ROUND_SECONDS)
    play.start(rival.read(A3).commit())


def schema_change(play: Play) -> None:
    """A schema change ends the pin of a commit, and its backfill pushes a prewrite beyond that pin."""
    play.start(play.begin().pin().update(A2, A3).commit())
    prewrite = play.catch(CheckedPrewrite)
    play.do(play.begin().append(CATALOG).commit())
    backfill = play.do(play.begin().read(CATALOG))
    play.explore()
    play.start(backfill.read(A3).commit())
    play.sleep(ROUND_SECONDS)
    play.release(prewrite)


def _commit_untold(play: Play) -> Trap:
    """Commit A2, A3 and V3 above the timestamp of the last two, and keep the news from node 3."""
    writer = play.do(play.begin().append(A2, A3).write(b"7", V3))
    play.do(play.begin().read(A2).commit())
    play.start(writer.commit())
    return play.catch(EndTxn)


def hot_row(play: Play) -> None:
    """A second writer and two readers wait for a row, and proceed before its intent is resolved."""
    first = play.do(play.begin().update(A2, A3))
    second = play.start(play.begin().update(A1, A3))
    play.sleep(2 * ROUND_SECONDS)
    play.start(first.commit())
    news = play.catch(EndTxn)
    play.explore()
    play.release(news)
    play.sleep(ROUND_SECONDS)
    play.start(play.begin().get(A3))
    play.do(play.begin().scan(A3, B3).commit())
    play.do(second)
    play.expect(play.stage.has_intent(A3), "reads and locks need no resolution")
    play.do(second.commit())
    play.expect(second.outcome is Outcome.OK and not play.sent["Locked"], "the resolution precedes the next write")


def told_writers(play: Play) -> None:
    """Transactions from before a commit write its keys, which only the leaders' memory shows to have changed."""
    stale = play.do(play.begin().update(B1, A3))
    play.lose_locks()
    blind = play.do(play.begin().read(B3).write(b"8", V3))
    news = _commit_untold(play)
    play.explore()
    play.release(news)
    play.sleep(ROUND_SECONDS)
    play.slow_sync(3)
    play.start(blind.commit())
    play.start(stale.commit())
    play.settle()
    play.expect(not play.sent["CheckTxnStatus"], "no write waits for a decided intent")


def told_in_flight(play: Play) -> None:
    """A leader is told of a commit between proposing and applying an entry whose refresh meets the intent."""
    refresher = play.do(play.begin().read(A3).append(B3))
    writer = play.do(play.begin().append(A2, A3))
    between = play.do(play.begin().read(B3))
    play.do(play.begin().read(A2).commit())
    play.start(writer.commit())
    news = play.catch(EndTxn)
    play.explore()
    play.slow_sync(3)
    play.start(refresher.commit())
    play.sleep(ROUND_SECONDS)
    play.release(news)
    play.start(between.read(A3, A2).commit())


def late_news(play: Play) -> None:
    """A leader is told of a commit only after that of the row's next writer."""
    news = _commit_untold(play)
    play.lose_locks()
    play.do(play.begin().update(A1, A3).commit())
    play.sleep(ROUND_SECONDS)
    play.explore()
    play.release(news)


def hot_row_split(play: Play) -> None:
    """A range splits between two intents of which its leader is told."""
    news = _commit_untold(play)
    has_split = play.administer(AdminSplit(V3))
    request = play.catch(Split)
    play.explore()
    play.release(news)
    play.start(play.begin().get(A3))
    play.release(request)
    play.wait(has_split)
    play.wait(lambda: play.stage.leader(V3))
    play.start(play.begin().put(V3))


def hot_row_leader_change(play: Play) -> None:
    """A leader that has answered from its memory of a commit is replaced before the resolution."""
    play.release(_commit_untold(play))
    writer = play.do(play.begin().update(A3))
    play.explore()
    play.move_leader(A3, 1)
    play.start(writer.commit())


SCENARIOS = by_name(
    *(locked_commit, lost_locks, key_share_written, key_share_unwritten, key_share_split, pushed_skew, schema_change),
    *(locked_lost_reply, single_statement, nowait),
    *(hot_row, told_writers, told_in_flight, late_news, hot_row_split, hot_row_leader_change),
)
