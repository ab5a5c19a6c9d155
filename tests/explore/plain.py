"""The scenarios for commits without locks. The leader of a transaction's lowest written key coordinates it."""

from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.placement.protocol.merge import AdminMerge
from argosy.ranges.state.merge import CommitMerge, PrepareMerge
from argosy.ranges.state.split import Split
from argosy.txn.protocol.replies import Committed, PrewriteResponse
from argosy.txn.requests.large import FindIntents
from argosy.txn.requests.read import Refresh
from argosy.txn.requests.resolve import PutTxnRecord, RollbackKey
from argosy.txn.requests.write import OnePhaseCommit, Prewrite
from tests.explore.play import Play, by_name
from tests.explore.stage import A1, A2, A3, B1, B2, B3, V2, V3

ROUND_SECONDS = 0.005  # enough for a request and its round of consensus


def transfers(play: Play) -> None:
    """Two transfers from different coordinators share an account, and a third transaction reads."""
    first = play.do(play.begin().append(A1, A3))
    second = play.do(play.begin().append(A2, A3))
    reader = play.do(play.begin().read(B1))
    play.explore()
    play.start(first.commit())
    play.start(second.commit())
    play.do(reader.read(A3, A1).commit())


def write_skew(play: Play) -> None:
    """Each of two pushed transactions reads a key that the other writes."""
    first = play.do(play.begin().read(A3).append(A1, A2))
    second = play.do(play.begin().read(B1).append(A3))
    play.do(play.begin().read(A2).commit())
    play.do(second.read(A1))
    play.explore()
    play.start(first.commit())
    play.sleep(ROUND_SECONDS)
    play.start(second.commit())


def one_range(play: Play) -> None:
    """Pushed one-phase commits form a write skew, and readers arrive while they are in flight."""
    first = play.do(play.begin().read(B2).append(A2))
    second = play.do(play.begin().scan(A2, A2).append(B2))
    play.do(play.begin().read(A2).commit())
    reader = play.do(play.begin().read(A1))
    scanner = play.do(play.begin().read(A1))
    play.explore()
    play.start(first.commit())
    play.start(reader.read(A2).commit())
    play.start(scanner.scan(A2, A2).commit())
    play.do(first)
    play.do(second.commit())


def blind_writes(play: Play) -> None:
    """A put and two older commits of one key are in flight together, with a reader between them."""
    first = play.do(play.begin().read(A2).write(b"7", V2))
    second = play.do(play.begin().read(A2).write(b"8", V2))
    reader = play.do(play.begin().read(A1))
    play.explore()
    play.slow_sync(2)
    play.start(second.commit())
    play.start(first.commit())
    play.start(play.begin().put(V2))
    play.sleep(ROUND_SECONDS)
    play.start(reader.read(V2).commit())


def behind_prewrite(play: Play) -> None:
    """A one-phase commit is admitted while a prewrite of its key is in flight."""
    across = play.do(play.begin().append(A2).write(b"7", V3))
    within = play.do(play.begin().read(A3).write(b"8", V3))
    play.slow_sync(3)
    play.start(across.commit())
    play.sleep(ROUND_SECONDS)
    play.explore()
    play.start(within.commit())


def dead_coordinator(play: Play) -> None:
    """A coordinator dies with all intents written, before the refresh that would have failed."""
    writer = play.do(play.begin().read(A1).append(A2, A3))
    play.do(play.begin().read(A3).append(A1).commit())
    play.start(writer.commit())
    play.catch(Refresh)
    play.kill(2)
    play.wait(lambda: play.stage.leader(A2))
    play.explore()
    play.do(play.begin().read(A3).commit())


def dead_resolver(play: Play) -> None:
    """The node that resolves a large transaction dies, and a range that knows the outcome keeps its intent."""
    play.start(play.begin().append(A2, A3).spill().commit())
    play.catch(FindIntents, target=3)
    play.do(play.begin().read(A3).commit())
    play.kill(2)
    play.wait(lambda: play.stage.leader(A2))
    play.explore()
    play.do(play.begin().read(A3).commit())
    play.expect(play.stage.has_intent(A3), "the read passes the intent")


def late_prewrite(play: Play) -> None:
    """A reader rolls back a key just after its prewrite arrives."""
    play.start(play.begin().append(A2, A3).commit())
    prewrite = play.catch(Prewrite)
    play.start(play.begin().read(A2, A3).commit())
    rollback = play.catch(RollbackKey)
    play.explore()
    play.release(prewrite)
    play.sleep(ROUND_SECONDS)
    play.release(rollback)


def late_record(play: Play) -> None:
    """A reader aborts a transaction whose coordinator is about to write the committed record."""
    writer = play.do(play.begin().read(A1).append(A2, A3))
    play.do(play.begin().read(A3).commit())
    play.start(writer.commit())
    refresh = play.catch(Refresh)
    play.start(play.begin().read(A3, A2).commit())
    record = play.catch(PutTxnRecord)
    play.explore()
    play.release(record)
    play.release(refresh)


def late_commit(play: Play) -> None:
    """The first attempt of a one-phase commit arrives after the second has met a conflict."""
    writer = play.start(play.begin().read(A2).append(B2).commit())
    attempt = play.catch(OnePhaseCommit)
    play.do(play.begin().scan(A2, B2).append(A2).commit())
    rollback = play.catch(RollbackKey)
    play.explore()
    play.release(rollback)
    play.do(writer)
    play.release(attempt)


def lost_prewrite_reply(play: Play) -> None:
    """A reader recovers a commit whose coordinator lacks a reply, and the coordinator then repeats the prewrite."""
    writer = play.do(play.begin().append(A2, A3))
    play.do(play.begin().read(A3).commit())
    play.start(writer.commit())
    play.catch(PrewriteResponse)
    play.explore()
    play.do(play.begin().read(A3, A2).commit())


def lost_reply(play: Play) -> None:
    """The reply to a one-phase commit is lost, and another transaction writes the key before the next attempt."""
    writer = play.do(play.begin().append(A2))
    play.explore()
    play.start(writer.commit())
    play.catch(Committed)
    play.do(play.begin().append(A2).commit())


def split(play: Play) -> None:
    """A range splits between the keys of a one-phase commit, and a client with the old route reads."""
    writer = play.do(play.begin().append(A2, B2))
    play.do(play.begin().scan(A2, B2).commit())
    play.start(writer.commit())
    commit = play.catch(OnePhaseCommit)
    has_split = play.administer(AdminSplit(B2))
    request = play.catch(Split)
    play.explore()
    play.release(commit)
    play.release(request)
    play.wait(has_split)
    play.do(play.begin().read(B2).commit())


def merge(play: Play) -> None:
    """An old transaction writes a key that was read before and during the merge of its range."""
    writer = play.do(play.begin().append(A3))
    play.do(play.begin().read(A3).commit())
    has_merged = play.administer(AdminMerge(A3))
    freeze = play.catch(PrepareMerge)
    play.explore()
    play.release(freeze)
    play.release(play.catch(CommitMerge))
    play.slow_sync(2)
    play.sleep(ROUND_SECONDS)
    play.start(play.begin().read(A3).commit())
    play.wait(has_merged)
    play.expect(play.stage.leader(A2) == play.stage.leader(A3), "the ranges merge")
    play.do(writer.commit())


def leader_change(play: Play) -> None:
    """An old transaction writes a key that only the previous leader knows to be read (rule L2)."""
    writer = play.do(play.begin().read(B3).append(B2))
    play.do(play.begin().scan(A2, B2).append(B3).commit())
    play.explore()
    play.move_leader(B2, 3)
    play.do(writer.commit())


SCENARIOS = by_name(
    *(transfers, write_skew, one_range, blind_writes, dead_coordinator, late_prewrite, late_record, late_commit),
    *(behind_prewrite, lost_prewrite_reply, lost_reply, split, merge, leader_change, dead_resolver),
)
