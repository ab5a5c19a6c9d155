"""The scenarios that lead straight to one race, and allow departures only around it, which keeps them cheap."""

from argosy.node.base.config import BATCH_WAIT_SECONDS
from argosy.node.protocol.messages import TransferLeader
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.config import NODE_HEARTBEAT_SECONDS
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.state.merge import AbortMerge, CommitMerge
from argosy.ranges.state.span_cache import RUN_KEYS_MIN
from argosy.ranges.state.split import Split
from argosy.testing.checkers.history import Outcome
from argosy.txn.coordinator.ending import HOLD_SECONDS, EndTxn
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.replies import Committed
from argosy.txn.requests.gc import RaiseMinStartTs
from argosy.txn.requests.locked_commit import LockedCommitRequest
from argosy.txn.requests.spans import ScanSpans
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.explore.plain import ROUND_SECONDS
from tests.explore.play import PATIENCE_SECONDS, Play, by_name
from tests.explore.stage import A1, A2, A3, B1, B2, B3, KEYS, SYNC_SECONDS, V1, V2

SLOW_DISK_SECONDS = 0.02
LONG_KEY = A2 + b"x" * 600  # longer than a key of LMDB


def _split(play: Play, key: bytes) -> None:
    play.wait(play.administer(AdminSplit(key)))
    play.wait(lambda: play.stage.leader(key))
    play.sleep(2 * ROUND_SECONDS)


def deadline(play: Play) -> None:
    """The reply to a commit is lost, and its client has no time for another attempt (rule F2)."""
    writer = play.do(play.begin(timeout=0.1).append(A2))
    play.explore()
    play.start(writer.commit())
    play.catch(Committed)


def shared_ending(play: Play) -> None:
    """One `EndTxn` carries two transactions (rule X7)."""
    first = play.do(play.begin().update(A2, A3))
    second = play.do(play.begin().update(B2, B3))
    requests = []
    for writer in first, second:
        play.start(writer.commit())
        requests.append(play.catch(LockedCommitRequest))
    for request in requests:
        play.release(request)
    news = play.catch(EndTxn)
    play.explore()
    play.release(news)
    play.settle()
    play.stop_exploring()
    play.expect(first.outcome is second.outcome is Outcome.OK, "both transactions commit")
    play.expect(play.sent["EndTxn"] == 1, "the commits share a message")
    play.expect(not any(table.owners for table in play.stage.lock_tables()), "both commits release their locks")
    play.sleep(HOLD_SECONDS)
    play.expect(not play.stage.has_intent(*KEYS), "the intents are resolved without a reader")


def shared_entry(play: Play) -> None:
    """A resolution shares its entry with the prewrite of another key (rule X6)."""
    play.do(play.begin().append(A2, A3).commit())
    play.start(play.begin().append(B2, B3).commit())
    prewrite = play.catch(Prewrite)
    play.sleep(ROUND_SECONDS)
    play.explore_arrival(prewrite)


def slow_disks(play: Play) -> None:
    """A coordinator holds its log record back for the entries of other leaders."""
    for node in play.stage.cluster.nodes:
        node.extra_sync_seconds = SLOW_DISK_SECONDS
    play.do(play.begin().put(V1))
    play.sleep(NODE_HEARTBEAT_SECONDS)  # Each heartbeat measures the disk.
    writer = play.do(play.begin().append(A2, A3))
    play.sleep(3 * SLOW_DISK_SECONDS)  # Only an idle disk waits.
    play.explore()
    play.start(writer.commit())
    play.sleep(SLOW_DISK_SECONDS / 2)
    play.stop_exploring()
    play.sleep(SLOW_DISK_SECONDS)
    play.expect(writer.outcome is Outcome.OK, "the commit waits for only one sync")


def behind_split(play: Play) -> None:
    """A pushed commit follows a split in the log, which takes away the changed key that it has read (rule M1)."""
    writer = play.do(play.begin().scan(B2, B2).append(A2))
    play.do(play.begin().read(A2).append(B2).commit())
    play.start(writer.commit())
    commit = play.catch(OnePhaseCommit)
    play.administer(AdminSplit(B2))
    request = play.catch(Split)
    play.sleep(ROUND_SECONDS)
    play.slow_sync(2)
    play.release(request)
    play.sleep(BATCH_WAIT_SECONDS + ROUND_SECONDS)
    play.explore_arrival(commit)
    play.expect(play.sent["Append"], "the commit is proposed before the split is applied")


def old_route(play: Play) -> None:
    """A client that has missed a split reads its right side, which an older transaction then writes (rule M1)."""
    _split(play, B2)
    for _ in play.stage.clients[1:]:  # All other clients learn the new route.
        play.do(play.begin().put(V2))
    reader = play.begin()
    writer = play.do(play.begin().append(B2))
    play.do(reader.read(A1))
    play.explore()
    play.do(reader.read(B2).commit())
    play.stop_exploring()
    play.start(writer.commit())


def split_spans(play: Play) -> None:
    """A split separates the spans of a request that is on its way (rule R6)."""
    play.start(play.begin().read(A1).scan_each(A2, B2).commit())
    request = play.catch(ScanSpans)
    _split(play, B2)
    play.explore_arrival(request)


def aborted_merge(play: Play) -> None:
    """A new leader of the placement driver aborts a merge just before the old leader's commit arrives (rule M3)."""
    play.administer(AdminMerge(A3))
    commit = play.catch(CommitMerge)
    play.administer(TransferLeader(3))
    play.explore_arrival(play.catch(AbortMerge))
    play.release(commit)


def oracle_change(play: Play) -> None:
    """A reader gets its timestamp from a new oracle, after a commit under the old one (rule O1)."""
    play.do(play.begin().append(A2).commit())
    play.wait(play.administer(TransferLeader(3)))
    play.sleep(4 * ROUND_SECONDS)
    play.explore()
    play.do(play.begin().read(A2).commit())


def follower_reads(play: Play) -> None:
    """Older transactions write what a follower has read, with a read index and at a closed timestamp (rules R1, R2)."""
    first = play.do(play.begin().append(A2))
    second = play.do(play.begin().append(A3))
    play.do(play.begin().at_closed_timestamp().read(A3).commit())
    play.explore()
    play.do(play.begin(nearest=True).read(A2).commit())
    play.stop_exploring()
    play.expect(play.sent["FollowerReadIndex"], "a follower serves the read")
    play.start(first.commit())
    play.start(second.commit())


def deleted_keys(play: Play) -> None:
    """Scans pass a run of deleted keys, and an older transaction writes the key after it (rules R2 and R4)."""
    deleted = [A2 + b"%d" % number for number in range(RUN_KEYS_MIN)]
    play.do(play.begin().write(None, *deleted).commit())
    writer = play.do(play.begin().append(B2))
    scanner = play.do(play.begin().scan(A2, B2))
    play.explore()
    play.do(scanner.scan(A2, B2).commit())
    play.stop_exploring()
    play.start(writer.commit())


def many_spans(play: Play) -> None:
    """The second of three spans has a write in flight, and the first is part of a write skew (rule R6)."""
    writer = play.do(play.begin().append(B2))
    scanner = play.do(play.begin().append(B1))
    play.slow_sync(2)
    play.start(writer.commit())
    play.sleep(ROUND_SECONDS)
    play.explore()
    play.do(scanner.scan_each(A2, B2, V2))
    play.stop_exploring()
    play.do(play.begin().read(B1).append(A2).commit())
    play.start(scanner.commit())


def collection(play: Play) -> None:
    """A GC pass meets intents. After a split, snapshots on both sides of the safe point read (rules F5 and R4)."""
    below = play.do(play.begin().read(A1))
    play.start(play.begin().append(B2, B3).commit())
    play.catch(EndTxn)
    bound = play.do(play.begin().read(A1).commit())
    above = play.do(play.begin().read(A1))
    play.do(play.begin().append(A2).commit())
    worker = GcWorker(play.stage.router, IntentResolver(play.stage.router))
    play.stage.admin_client.spawn(worker.collect(bound.start_ts))
    play.wait(lambda: worker.completed_passes)
    _split(play, B2)
    play.do(above.read(A2).commit())
    play.explore()
    play.do(below.read(B2).commit())


def behind_gc_bound(play: Play) -> None:
    """A prewrite is admitted while the entry that forbids its `start_ts` is in flight (rule F4)."""
    writer = play.start(play.begin().append(A2, A3).commit())
    prewrite = play.catch(Prewrite)
    play.sleep(ROUND_SECONDS)
    play.stage.admin_client.spawn(play.stage.router.call(A3, RaiseMinStartTs(writer.start_ts), PATIENCE_SECONDS))
    play.sleep(SYNC_SECONDS)
    play.explore_arrival(prewrite)


def long_keys(play: Play) -> None:
    """A reader asks for the outcome at a long primary, which is also the start of its range."""
    _split(play, LONG_KEY)
    play.start(play.begin().write(b"7", LONG_KEY).append(A3).commit())
    news = play.catch(EndTxn, target=3)
    play.do(play.begin().read(A3).commit())
    play.explore_arrival(news)


def _limited_scans(play: Play, reverse: bool) -> None:
    """Form write skews over the last row of a scan that stops at its limit, which is B2 in both directions."""
    old_writer = play.do(play.begin().read(A1).append(B2))
    play.do(play.begin().scan_limited(A2, V2, 2, reverse).append(A1).commit())
    play.do(old_writer.commit())
    play.expect(old_writer.outcome is Outcome.FAILED, "the leader pushes a write of the last row above the scan")
    scanners = [play.do(play.begin().scan_limited(A2, V2, 2, reverse).append(key)) for key in (A3, A2)]
    own_row = (B2 if reverse else A2) + b"x"  # With this row, the range returns one more than the scan needs.
    scanners.append(play.do(play.begin().write(b"7", own_row).scan_limited(A2, V2, 3, reverse).append(A2)))
    play.do(play.begin().read(A2, A3).append(B2).commit())
    play.explore()
    for scanner in scanners:
        play.do(scanner.commit())
        play.expect(scanner.outcome is Outcome.FAILED, "the commit validates the last row")


def limited_scans(play: Play) -> None:
    """A forward scan with a limit depends on its last row, in a commit across ranges and within one."""
    _limited_scans(play, reverse=False)


def limited_reverse_scans(play: Play) -> None:
    """A reverse scan with a limit depends on its last row too."""
    _limited_scans(play, reverse=True)


SCENARIOS = by_name(
    *(deadline, shared_ending, shared_entry, slow_disks, behind_split, old_route, aborted_merge, oracle_change),
    *(follower_reads, deleted_keys, many_spans, split_spans, collection, behind_gc_bound, long_keys),
    *(limited_scans, limited_reverse_scans),
)
