"""Requests of client certificates that name timestamps (rule AC10)."""

from functools import partial

import pytest
from msgspec import inspect

from argosy.node.base.coroutine import Gather, Send
from argosy.node.base.errors import RequestRejected
from argosy.ranges.base.keys import USER_SPACE
from argosy.ranges.base.timestamp import TIMESTAMP_STEP
from argosy.ranges.placement.protocol.outage import GetKnownTimestamp
from argosy.txn.access import editing
from argosy.txn.access.acting import act_as
from argosy.txn.access.timestamps import TIMESTAMP_FIELDS, WRAPPED_FIELDS
from argosy.txn.protocol.commit_request import CommitRequest
from argosy.txn.requests.follower_read import FollowerQuery
from argosy.txn.requests.read import ReadRequest, Refresh, ScanRequest
from argosy.txn.requests.write import OnePhaseCommit
from argosy.txn.watch.messages import ChangesRequest, PollResponse, PollWatches
from tests.compat.message_formats import message_classes
from tests.fuzz.targets import type_info
from tests.simulator.outage_scenarios import KEYS, OutageCluster
from tests.txn.access.cluster_support import cluster as cluster
from tests.txn.access.support import RULES, as_certificates, database_of

ID, KEY, END = bytes(16), USER_SPACE + b"k", USER_SPACE + b"l"
WRITES = ((KEY, b"forged"),)
REQUESTS = {
    "read": lambda ts: ReadRequest((KEY,), ts),
    "scan": lambda ts: ScanRequest(KEY, END, ts, 0, 0, False),
    "stale read": lambda ts: FollowerQuery(ReadRequest((KEY,), ts), True),
    "refresh": lambda ts: Refresh(ID, 1, 1, ts, (KEY,), ()),
    "one-phase commit": lambda ts: OnePhaseCommit(ID, 1, 1, ts, (), (), WRITES),
    "commit": lambda ts: CommitRequest(ID, ts, 1, 1.0, 0, (), (), WRITES),
    "watch": lambda ts: PollWatches(ID, 1, ((1, ChangesRequest(1, 1, KEY, END, KEY, 1, ts, 0, False)),), ()),
}
ONLY_COMPARED = {"created_ts", "since_ts", "max_commit_ts", "max_ts", "below_ts"}


@pytest.mark.parametrize("kind", REQUESTS)
@pytest.mark.parametrize("steps_ahead", [100, 1 << 40])
def test_future_timestamp_is_refused_and_harms_no_writer(cluster, monkeypatch, kind, steps_ahead):
    as_certificates(monkeypatch)
    db = cluster.database
    request = REQUESTS[kind](db.put("k", "old") + steps_ahead * TIMESTAMP_STEP)
    with pytest.raises(RequestRejected, match="may not use the future timestamp"):
        db.runner.run(act_as("writer", db.router.call(KEY, request, 5.0)))
    db.put("k", "new")
    with db.snapshot() as snapshot:
        assert snapshot.get("k") == b"new"


def test_every_timestamp_of_a_request_is_checked_or_only_compared():
    for cls in message_classes():
        if cls.permission != "node":
            names = {name for name in cls.__struct_fields__ if name.endswith("_ts")}
            assert names <= TIMESTAMP_FIELDS | ONLY_COMPARED, cls
            wrapped = {each.name for each in type_info(cls).fields if _holds_request(each.type)}
            assert wrapped <= WRAPPED_FIELDS, cls


def _holds_request(kind):
    kinds = kind.types if isinstance(kind, inspect.UnionType) else (kind,)
    return any(isinstance(each, inspect.StructType) and getattr(each.cls, "kind", None) for each in kinds)


def test_issued_timestamps_pass_on_every_node(cluster, monkeypatch):
    as_certificates(monkeypatch)
    keys = [f"k{index}" for index in range(6)]
    for key in keys[1:]:
        cluster.split(key)
    cluster.run_for(30)
    writer = database_of(cluster, "writer")

    def append_to_all(tx):
        for key in keys:
            tx.put(key, tx.get(key, b"") + b"x")

    with writer.watch(prefix="k") as watch:
        for _ in range(10):
            writer.run(append_to_all)
        for count in range(1, 11):
            assert [change.value for change in next(watch).changes] == [b"x" * count] * len(keys)


def known_to_heartbeat(outage, node):
    def ask():
        return (yield Send(node.node, 0, 0, GetKnownTimestamp(), 1.0)).read_ts

    return outage.execute(ask())


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("source", ["heartbeat", "batch"])
def test_timestamp_of_any_running_node_is_usable_in_an_outage(monkeypatch, source):
    as_certificates(monkeypatch)
    outage = OutageCluster(0)
    for node in outage.cluster.nodes:
        node.store.access.load_authority()
    for edit in (partial(editing.set_max_age, 600), lambda _: RULES):
        outage.execute(editing.change_rules(outage.database.router, edit, 10.0))
    for _ in range(100):  # The heartbeats of the nodes get different timestamps.
        outage.execute(outage.database.router.get_timestamps())
        outage.world.run(0.02)
    fetched = []
    if source == "batch":
        bystander = next(node for node in outage.others if node not in outage.voters(1))
        router = bystander.store.access.load_authority().issued._router
        bystander.store.start_task(router.get_timestamps(5), lambda first_ts, _: fetched.append(first_ts))
        assert outage.world.run(1, lambda: bool(fetched))
    outage.stop_driver()
    outage.world.run(5)

    def read_at(read_ts, database):
        request = ReadRequest((USER_SPACE + KEYS[0],), read_ts)
        return (yield from act_as("reader", database.router.call(request.keys[0], request, 10.0))).reply

    newest_ts = max(known_to_heartbeat(outage, node) for node in outage.others)
    if fetched:
        assert fetched[0] > newest_ts, "a heartbeat has overtaken the batch"
        newest_ts = fetched[0] + 4 * TIMESTAMP_STEP
    assert outage.attempt(partial(read_at, newest_ts)).values == (b"old",)
    assert outage.attempt(partial(read_at, newest_ts + TIMESTAMP_STEP)) is None


def test_poll_does_not_overtake_one_that_waits_for_its_timestamp(cluster, monkeypatch):
    as_certificates(monkeypatch)
    router, run = cluster.database.router, cluster.database.runner.run
    cluster.database.put("k", "v")

    def poll(node, sequence, target):
        watch = ChangesRequest(1, 1, KEY, END, KEY, 1, target, 0, False)
        return (yield Send(node, 0, 0, PollWatches(ID, sequence, ((sequence, watch),), ()), 60.0))

    def poll_twice(node):
        target = yield from router.get_timestamps()
        return (yield Gather((poll(node, 0, target), poll(node, 1, 0))))

    for node in (1, 2, 3):
        replies = run(act_as("reader", poll_twice(node)))
        assert list(map(type, replies)) == [PollResponse, PollResponse]
