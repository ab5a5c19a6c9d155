"""Tests that the trace of a simulated cluster has the right requests, and names the right cause."""

import asyncio
from contextlib import closing

import pytest

import argosy
import argosy.testing
from argosy.node.base.codec import decode, message_tags
from argosy.node.base.coroutine import Gather, Send, Sleep
from argosy.node.protocol.events import REPLIES, REQUESTS
from argosy.node.protocol.messages import Done, Refused
from argosy.node.protocol.recorder import Recorder, by_cause
from argosy.node.protocol.timing import FAILURES, REPORTED_REQUESTS_MAX, TRACED, WAIT_CAUSES, Timing
from argosy.node.raftstore.proxy import ProxyRequest
from argosy.ranges.placement.protocol.admin import MoveLeader
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.txn.access.acting import act_as
from argosy.txn.tracing.waterfall import CAUSES
from tests.txn.access.support import RULES, change

pytestmark = pytest.mark.usefixtures("calm_network")


def transfer(tx):
    first, second = tx.get_many(["a", "z"])
    tx["a"] = second or b"1"
    tx["z"] = first or b"2"


@pytest.fixture
def cluster():
    """Yield a cluster in which node 1 leads the placement driver, node 2 the key a, and node 3 the key z."""
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as cluster:
        db = cluster.database
        cluster.split("m")
        for key, group_id, node in (("a", 1, 2), ("z", 2, 3)):
            while cluster.leader(key) != node:
                db.runner.run(db.router.call_pd(MoveLeader(group_id, node), 5.0))
                cluster.run_for(0.2)
        db.run(transfer)
        cluster.run_for(0.5)
        yield cluster


def traced(db, function, *arguments):
    with db.trace() as trace:
        function(*arguments)
    print(trace)
    assert sum(trace.causes.values()) == pytest.approx(trace.seconds)
    assert max(map(len, str(trace).splitlines())) <= 100
    assert " ".join(str(trace).split()).endswith(trace.summary)
    return trace


def path(trace):
    return [(each.depth, each.kind, each.plane, each.range, each.node) for each in trace.requests]


def test_a_transfer_meets_both_planes_and_a_get_only_one(cluster):
    db = cluster.database
    trace = traced(db, db.run, transfer)
    assert path(trace) == [
        (0, "get timestamps", "control", None, 1),
        (0, "read", "data", 1, 2),
        (0, "read", "data", 2, 3),
        (0, "commit", "data", None, 2),
        (1, "prewrite", "data", 1, 2),
        (1, "prewrite", "data", 2, 3),
    ]
    commit, *prewrites = trace.requests[3:]
    assert all(commit.start < each.start < each.start + each.seconds < trace.seconds for each in prewrites)
    trace = traced(db, db.get, "a")
    assert path(trace) == [(0, "get", "data", 1, 2)]
    assert "timestamp" not in trace.causes


def test_only_the_request_id_shows_that_a_request_is_traced(cluster):
    rows = []

    def note(source, target, frame):
        if cluster._ready_cluster.client in (source, target) and frame.kind in (REQUESTS, REPLIES):
            rows.extend((row[0] >= TRACED, row[-1]) for row in frame.payload)

    cluster._ready_cluster.world.network.on_frame = note
    cluster.database.get("a")
    traced(cluster.database, cluster.database.get, "a")
    flags, (request, reply, traced_request, timing, traced_reply) = zip(*rows, strict=True)
    assert flags == (False, False, True, True, True)
    assert (traced_request, type(decode(timing)), traced_reply) == (request, Timing, reply)


@pytest.mark.parametrize(
    ("nodes", "words"), [((2,), "waiting for the disk on node 2"), ((1, 3), "waiting for the followers of node 2")]
)
def test_slow_disk(cluster, nodes, words):
    for node in nodes:
        cluster.slow_disk(node, 0.1)
    assert words in traced(cluster.database, cluster.database.put, "a", "1").summary


def test_slow_disk_behind_the_coordinator(cluster):
    cluster.slow_disk(3, 0.1)
    assert "the disk on node 3" in traced(cluster.database, cluster.database.run, transfer).summary


def test_a_disk_so_slow_that_requests_time_out(cluster):
    for node in cluster.nodes:
        cluster.slow_disk(node, 0.9)
    trace = traced(cluster.database, cluster.database.put, "a", "1")
    assert trace.requests[0].failure == "no reply" and "the disk on node 2" in trace.summary


def test_a_proxy_passes_on_the_report_of_the_leader(cluster):
    cluster.partition({"client"}, {2})
    cluster.database.put("a", "1")
    cluster.slow_disk(2, 0.1)
    trace = traced(cluster.database, cluster.database.put, "a", "2")
    assert path(trace)[-1] == (1, "put", "data", 1, 2) and "the disk on node 2" in trace.summary


def test_distant_placement_driver(cluster):
    db = cluster.database
    cluster.slow_link(1, 0.1)
    assert "timestamps from the placement driver" in traced(db, db.put, "a", "1").summary
    assert "timestamps from the placement driver" in traced(db, db.run, transfer).summary


def test_distant_client(cluster):
    cluster.slow_link("client", 0.1)
    assert "the network" in traced(cluster.database, cluster.database.run, transfer).summary


@pytest.mark.parametrize("silent", [False, True])
def test_change_of_leader(cluster, silent):
    cluster.crash(2, silent=silent)
    trace = traced(cluster.database, cluster.database.put, "a", "1")
    assert "a change of leader" in trace.summary
    *failed, last = [each.failure for each in trace.requests if each.kind == "put" and not each.depth]
    assert failed and set(failed) <= {"no reply", "not the leader"} and not last


async def write_two_ranges(tx):
    tx.put("a", "2")
    tx.put("z", "2")


@pytest.mark.parametrize("seconds", [0.2, 3.0])
@pytest.mark.parametrize("body", [None, lambda tx: tx.get("a", for_update=True), write_two_ranges])
def test_held_lock(seconds, body):
    async def wait(db):
        with db.trace() as trace:
            await (db.run(body) if body else db.put("a", "2"))
        return trace

    async def main(cluster):
        await cluster.split("m")
        await cluster.database.put("a", "1")
        async with cluster.database.transaction() as tx:
            await tx.get("a", for_update=True)
            waiter = asyncio.create_task(wait(cluster.database))
            await cluster.run_for(seconds)
        return await waiter

    trace = argosy.testing.run(main, seed=1, library="asyncio", network="random")
    assert "another transaction's lock" in trace.summary, str(trace)


def test_conflict(cluster):
    db = cluster.database
    rivals = [transfer]

    def overtaken(tx):
        transfer(tx)
        if rivals:
            with db.trace():  # The inner trace keeps the rival out of the outer one.
                db.run(rivals.pop())

    trace = traced(db, db.run, overtaken)
    assert trace.summary.endswith("went to a conflict with another transaction, which aborted 1 attempt.")
    assert [each.failure for each in trace.requests if each.kind == "commit"] == ["conflict", ""]

    rivals.append(transfer)
    trace = traced(db, lambda: (db.get("a"), cluster.run_for(1.0), db.run(overtaken)))
    assert trace.summary.endswith("went to the program, between its calls, and a conflict aborted 1 attempt.")


def test_background_work_stays_out(cluster):
    db = cluster.database
    with db.trace() as trace, db.lease(2), db.watch("a"):
        count = len(trace.requests)
        cluster.run_for(2.0)
        assert len(trace.requests) == count
    assert not cluster._ready_cluster.client.client.coroutines.traced


def test_access_control_applies(cluster):
    db = cluster.database
    change(cluster, lambda _: RULES)
    with db.trace() as trace:
        db.runner.run(act_as("app_writer", db._core.put(b"app/a", b"1")))
        with pytest.raises(argosy.PermissionDenied):
            db.runner.run(act_as("app_writer", db._core.get(b"z")))
    assert trace.requests[-1].failure == "refused" and "disk" in trace.causes


async def test_simulation_under_trio():
    async with argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster, cluster.database.trace() as trace:
        await cluster.database.put("a", "1")
    assert "disk" in trace.causes


SEND = Send(1, 0, 0, GetTimestamps(1), 1.0)
SERVICE = Send(2, 0, 0, ProxyRequest(3, 1, 0, b""), 1.0)


class Stopwatch:
    """A recorder of node 9, and its clock."""

    def __init__(self):
        self.now = 0.0
        self.recorder = Recorder(lambda: self.now, 9)

    def start(self, instruction, work_seconds=0.0):
        def work():
            self.now += work_seconds
            yield instruction

        call = self.recorder.follow(work())
        next(call)
        return call

    def finish(self, call, seconds, reply=None):
        self.now += seconds
        with pytest.raises(StopIteration):
            call.send(reply)

    def causes(self):
        self.recorder.report()
        return by_cause(self.recorder.shares)


def test_an_unfinished_request_is_not_work():
    watch = Stopwatch()
    with closing(watch.start(SEND)):
        watch.now += 1
        assert watch.recorder.report().shares == (("silence", 1, 1),)


def test_work_beside_a_request_is_not_its_time():
    watch = Stopwatch()
    request = watch.start(SEND)
    watch.finish(watch.start(Sleep(0), work_seconds=5), 0)
    watch.recorder.enter("program")
    watch.now += 3
    watch.recorder.enter("node")
    watch.finish(request, 1, Done())
    assert watch.causes() == {"node": 5, "program": 3, "timestamp": 1}


def test_a_pause_outlasts_a_parallel_one():
    watch = Stopwatch()
    short, long = watch.start(Sleep(1)), watch.start(Sleep(5))
    watch.finish(short, 1)
    watch.finish(long, 4)
    assert watch.causes() == {"wait": 5}


def test_a_silent_service_is_no_change_of_leader():
    watch = Stopwatch()
    watch.finish(watch.start(SERVICE), 3)
    watch.finish(watch.start(SEND), 1, Done())
    assert watch.causes() == {"silence": 3, "timestamp": 1}


def test_an_early_refusal_does_not_blame_the_cluster_version():
    watch = Stopwatch()
    watch.finish(watch.start(SERVICE), 1, Refused("no"))
    assert watch.causes() == {"network": 1}


def test_a_node_reports_a_bounded_number_of_requests():
    recorder = Recorder(float, 1)
    list(recorder.follow(SEND for _ in range(100)))
    timing = recorder.report()
    assert (len(timing.requests), timing.omitted) == (REPORTED_REQUESTS_MAX, 100 - REPORTED_REQUESTS_MAX)


def test_a_cancellation_abandons_parallel_requests():
    call = Recorder(float, 1).follow(iter(Gather((SEND, (SEND for _ in range(2))))))
    parts = next(call).parts
    assert [next(each).message for each in parts] == [SEND.message] * 2
    call.close()
    assert [each.gi_frame for each in parts] == [None, None]


def test_the_tables_name_existing_replies_and_causes():
    assert FAILURES.keys() - set(message_tags().values()) == {"NoneType"}
    assert {*WAIT_CAUSES.values(), *(cause for _, cause in FAILURES.values() if cause)} <= CAUSES.keys()
