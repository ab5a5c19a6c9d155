"""Tests of versions that name their leases, on a simulated cluster: keeping, deletion in batches and conversion."""

from itertools import accumulate
from math import inf
from random import Random

import pytest

import argosy
import argosy.testing
from argosy.api.coordination.leases import remove_ttl
from argosy.node.base.codec import decode, encode
from argosy.node.base.coroutine import Gather, Sleep
from argosy.node.base.errors import Malformed
from argosy.ranges.base.config import KEY_BYTES_MAX
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE, USER_SPACE, VERSION_KIND
from argosy.ranges.placement.protocol.admin import AdminSplit
from argosy.ranges.state.version_rows import PLAIN
from argosy.txn.client.commit.run import CommitLoop
from argosy.txn.client.context import MemoryLimits
from argosy.txn.coordinator import chunk_buffer, coordinator
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.leases import keeping
from argosy.txn.leases.checkpoints import stored_checkpoint
from argosy.txn.leases.cleanup import read_leases
from argosy.txn.leases.client import LeaseClient
from argosy.txn.leases.legacy import conversion, search
from argosy.txn.leases.legacy.commands import NameAttached
from argosy.txn.leases.naming.batches import DeleteAttached
from argosy.txn.leases.naming.ending import AddEnding
from argosy.txn.leases.records import RECORDS_END, attachment_key, attachment_span
from argosy.txn.leases.requests import InspectWindows
from argosy.txn.protocol.commit_request import CopyingCommitRequest
from argosy.txn.protocol.lease_names import as_window
from argosy.txn.protocol.replies import StartTsTooOld, TxnAborted
from argosy.txn.requests import write
from argosy.txn.requests.conditional import KeepingPut
from argosy.txn.requests.large import LargeNamingPrewrite, LargePrewrite
from argosy.txn.requests.read import ReadRequest, ScanRequest
from argosy.txn.requests.versioned import ReadLeases, VersionedRead
from argosy.txn.requests.write import Prewrite
from tests.txn.leases.support import administer, internal_rows, range_replicas


@pytest.fixture
def cluster(calm_network):
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        yield opened


@pytest.fixture
def db(cluster):
    return cluster.database


def named_lease(db, key):
    return db.runner.run(read_leases(db._core.begin(), [USER_SPACE + key]))[0][1]


def call(db, key, message):
    return db.runner.run(db.router.call(key, message, 5.0)).reply


def requests_and_entries(cluster, act):
    (leader,) = [each for each in range_replicas(cluster) if each.machine.leader_state]
    requests, entries = leader.machine.request_count, leader.raft.log.last_index
    act()
    return leader.machine.request_count - requests, leader.raft.log.last_index - entries


@pytest.mark.sampled(every=3)
@pytest.mark.extended
@pytest.mark.parametrize("commit", ["one phase", "two phases", "large", "large, split"])
@pytest.mark.parametrize("count", [3, 40])
def test_every_kind_of_commit_names_the_leases(cluster, db, monkeypatch, commit, count):
    if commit == "two phases" or "split" in commit:
        administer(cluster, AdminSplit(COORDINATION_SPACE))
    if "large" in commit:
        db._core.limits = MemoryLimits(keys=2)
    choices = [db.lease(600).id, None, db.lease(600).id]
    leases = {b"%02d" % number: choices[number % 3] for number in range(count)}
    db.run(lambda tx: [tx.put(key, key, lease=lease) for key, lease in leases.items()])
    for _ in "while intents remain", "after their resolution":
        assert {key: named_lease(db, key) or None for key in leases} == leases
        assert list(db.scan()) == [(key, key) for key in leases]
        cluster.run_for(5)


@pytest.mark.parametrize("ttl", [600, None])
def test_keeping_takes_one_request_and_one_entry(cluster, db, ttl):
    db.add("first", ttl=600)
    cluster.run_for(1)
    db.ttl("first")  # The client learns that no key awaits its conversion.
    version = db.put("a", "1", ttl=ttl)
    lease_id = named_lease(db, b"a")
    assert requests_and_entries(cluster, lambda: db.put("a", "2", keep_ttl=True, if_version=version)) == (1, 1)
    assert requests_and_entries(cluster, lambda: db.put("a", "3", keep_ttl=True, ttl=5)) == (1, 1)
    assert requests_and_entries(cluster, lambda: db.add("a", ttl=5)) == (1, 1)
    assert (db["a"], named_lease(db, b"a")) == (b"4", lease_id)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("size", [0, 256, 257, 100_000])
@pytest.mark.parametrize("key", [b"a", b"k" * KEY_BYTES_MAX], ids=["short", "longest"])
def test_a_long_value_stays_in_the_cluster_when_its_ttl_changes(db, monkeypatch, key, size):
    value = Random(1).randbytes(size)
    db.put(key, value)
    sent = []
    commit = CommitLoop._send

    def note_values(loop, sender):
        sent.append(sender.commit_set.writes[0][1])
        return commit(loop, sender)

    monkeypatch.setattr(CommitLoop, "_send", note_values)
    assert (db.expire(key, 100), db.ttl(key), db[key]) == (True, pytest.approx(100, abs=6), value)
    assert (db.persist(key), db.ttl(key), db[key]) == (True, inf, value)
    assert not db.expire("missing", 100)
    assert sent == [value if size <= 256 else b""] * 2


def test_copied_values_count_against_the_memory_of_the_coordinator(db, monkeypatch):
    keys = [b"%d" % number for number in range(8)]
    for key in keys:
        db.put(key, key * 1000, ttl=600)
    changes = []
    commit = TxnCoordinator.commit

    def count_commits(coordinator, txn):
        changes.append(1)
        reply = yield from commit(coordinator, txn)
        changes.append(-1)
        return reply

    monkeypatch.setattr(TxnCoordinator, "commit", count_commits)
    monkeypatch.setattr(chunk_buffer, "BUFFER_BYTES_MAX", 2000)
    db.runner.run(iter(Gather(tuple(remove_ttl(db._core, key) for key in keys))))
    assert max(accumulate(changes)) == 2
    assert [(db[key], db.ttl(key)) for key in keys] == [(key * 1000, inf) for key in keys]


def test_a_copy_that_understates_its_size_is_aborted(db):
    db.put("a", "12")
    ts = db.runner.run(db.router.get_timestamps())
    request = CopyingCommitRequest(bytes(16), ts, ts, 5.0, 0, (b"\x10a",), (), ((b"\x10a", b""),), copied_bytes=1)
    assert type(db.runner.run(db.router.call_pd(request, 5.0))) is TxnAborted


def test_constant_adds_do_not_hold_up_the_expiry(cluster, db):
    def count_until_reset():
        while (yield from keeping.add_keeping(db._core, b"calls", 1, keeping.Lifetime(ttl=1))) > 1000:
            assert cluster.now < deadline

    db.put("calls", "1000", ttl=1)
    deadline = cluster.now + 1.6
    db.runner.run(iter(Gather(tuple(count_until_reset() for _ in range(3)))))
    assert db["calls"] == b"3"


def test_constant_adds_do_not_starve_a_transaction(cluster, db):
    def count():
        while not finished:
            yield from keeping.add_keeping(db._core, b"calls", 1, keeping.Lifetime(ttl=600))
            assert cluster.now < deadline

    def persist_slowly(transaction):
        yield from keeping.set_lifetime(transaction, b"calls", keeping.Lifetime())
        yield Sleep(0.05)

    def persist():
        finished.append((yield from db._core.run(persist_slowly)))

    finished = []
    db.add("calls", ttl=600)
    deadline = cluster.now + 2
    db.runner.run(iter(Gather((count(), count(), persist()))))
    assert db.ttl("calls") == inf


def test_a_window_is_deleted_in_batches_across_ranges(cluster, db):
    administer(cluster, AdminSplit(USER_SPACE + b"3"))
    db.run(lambda tx: [tx.put(str(number), "0", ttl=5) for number in range(600)])
    db.add("1", keep_ttl=True)
    db.put("2", "permanent")
    db.expire("4", 600)
    with db.watch(prefix="") as watch:
        cluster.run_for(7)
        assert list(db.scan()) == [(b"2", b"permanent"), (b"4", b"0")]
        db.put("end", "")
        deleted = []
        for batch in watch:
            if batch.changes[0].key == b"end":
                break
            deleted += [int(change.key) for change in batch.changes]
    assert sorted(deleted) == [0, 1, 3, *range(5, 600)]
    assert len(internal_rows(db)) == 2


@pytest.mark.parametrize("is_split", [False, True])
def test_a_keeping_write_leaves_the_attachment_row_alone(cluster, db, is_split):
    if is_split:
        administer(cluster, AdminSplit(COORDINATION_SPACE))
    with db.transaction() as tx:
        for key in "untouched", "kept", "detached", "moved":
            tx.put(key, "1", ttl=600)
    lease_id = named_lease(db, b"kept")
    version = db.put("kept", "2", keep_ttl=True)
    detached_version = db.put("detached", "2")
    db.expire("moved", 6000)
    assert db.runner.run(search.search_lease(db._core.begin(), b"detached", detached_version)) == 0
    db.add("kept", keep_ttl=True)
    start, end = [COORDINATION_SPACE + bound for bound in attachment_span(lease_id)]
    scan = ScanRequest(start, end, version, 0, 0, False)
    assert call(db, start, VersionedRead(scan)).versions == (tx.timestamp,) * 4


def test_a_range_admits_no_attachment_row_without_a_name(db):
    key = COORDINATION_SPACE + attachment_key(7, b"\x10a")
    ts = db.runner.run(db.router.get_timestamps())
    prewrite = Prewrite(bytes(16), ts, ts, ts, ((key, b"\x10a", False),), key, (key,), False)
    assert type(call(db, key, prewrite)) is StartTsTooOld
    large_prewrite = LargePrewrite(bytes(16), ts, ts, ts + 1, prewrite.writes, key, (), False)
    assert "must name that lease" in call(db, key, large_prewrite).reason


@pytest.mark.parametrize("is_split", [False, True])
def test_an_acknowledged_item_leaves_nothing(cluster, db, is_split):
    if is_split:
        administer(cluster, AdminSplit(COORDINATION_SPACE + RECORDS_END))
    queue = db.queue("jobs")
    for value in "ab":
        queue.put(value)
    first, second = queue.take(visibility=600), queue.take(visibility=600)
    lease_ids = [each.id for each in db.leases()]
    first.ack()
    with pytest.raises(ZeroDivisionError):
        db.run(lambda tx: (second.ack(tx), 1 / 0))
    assert [each.id for each in db.leases()] == lease_ids[1:]
    db.run(second.ack)
    second.extend()
    assert db.leases() == internal_rows(db) == []
    with pytest.raises(argosy.LeaseExpired):
        db.put("a", "", lease=lease_ids[0])
    cluster.run_for(2)
    assert not any(stored_checkpoint(each.machine, lease) for each in range_replicas(cluster) for lease in lease_ids)


def test_an_acknowledgement_leaves_a_lease_that_has_another_key(cluster, db):
    db.queue("jobs").put("a")
    item = db.queue("jobs").take(visibility=5)
    db.put("other", "", lease=db.leases()[0])
    item.ack()
    cluster.run_for(7)
    assert list(db.scan()) == internal_rows(db) == []


def stored_kinds(cluster):
    machine = range_replicas(cluster)[0].machine
    return {row[0] for _, suffix, row in machine.mvcc.view.scan(*machine.span()) if suffix[0] == VERSION_KIND}


def write_without_names(patch):
    """Store keys as releases up to 0.5.0 did: with ordinary leases, and in versions that name none."""

    def never_convert(database):
        yield from ()
        return False

    for module in write, coordinator:
        patch.setattr(module, "leases_named_by", lambda writes: {})
    patch.setattr(LeaseClient, "_grant_window", lambda client, seconds: client.grant(seconds, keep_alive=False))
    patch.setattr(conversion, "convert_page", never_convert)


def test_an_upgraded_cluster_converts_its_keys(calm_network, monkeypatch):
    monkeypatch.setattr(conversion, "BATCH_KEYS", 2)
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as cluster, monkeypatch.context() as old_writer:
        write_without_names(old_writer)
        db = cluster.database
        administer(cluster, AdminSplit(USER_SPACE + b"c"))
        for key in "abcde":
            db.put(key, "1", ttl=100)
        db.put("d", "1")
        db.expire("e", 1000)
        assert (db.add("a", ttl=5), db.ttl("a"), db.ttl("d")) == (2, pytest.approx(100, abs=6), inf)
        assert stored_kinds(cluster) == {PLAIN}
        versions = list(map(db.get_versioned, "abcde"))
        old_writer.undo()
        for node in cluster.nodes:
            cluster.crash(node)
            cluster.restart(node)
            cluster.run_for(5)
        cluster.run_for(15)
        for module in keeping, search:
            monkeypatch.delattr(module, "search_lease")
        assert list(map(db.get_versioned, "abcde")) == versions
        assert [db.add(key, ttl=5000) for key in "acd"] == [3, 2, 2]
        assert 50 < db.ttl("b") < 100
        cluster.run_for(100)
        assert [key for key, _ in db.scan()] == [b"d", b"e"]


@pytest.mark.parametrize(
    "message",
    [
        DeleteAttached(()),
        DeleteAttached(((b"\x10b", 1, 1), (b"\x10a", 1, 1))),
        DeleteAttached(((ETCD_SPACE + b"a", 1, 1),)),
        NameAttached(((b"\x10a", 1, -1),)),
        CopyingCommitRequest(bytes(16), 1, 1, 1.0, 0, (), (), ((b"\x10a", b""),)),
        AddEnding(1, False, (-1,)),
        InspectWindows((5,), False),
        InspectWindows((as_window(5),), True),
        KeepingPut(bytes(16), 0, b"\x10a", None, 0, False, False, False),
        ReadLeases(ReadRequest((b"\x10b", b"\x10a"), 0)),
        LargeNamingPrewrite(bytes(16), 1, 1, 2, ((b"\x10a", b"", False),), b"\x10a", (), False, ()),
    ],
)
def test_invalid_requests_are_rejected(message):
    with pytest.raises(Malformed):
        decode(encode(message))
