"""Garbage collection by the nodes, and the work that the summaries of ranges save (rules GC1 to GC4)."""

from itertools import count, pairwise

import pytest

from argosy.backup.export import SpanReader
from argosy.node.base.coroutine import Gather
from argosy.ranges.base.keys import MAX_KEY, USER_SPACE
from argosy.ranges.placement.protocol.admin import AdminSplit, ListRanges
from argosy.ranges.state.statistics import NEVER, RangeStatistics, unpack_summary
from argosy.runtime.monitoring.endpoint import monitoring_of
from argosy.runtime.monitoring.summaries import fetch_figures
from argosy.testing.sim.summaries import exact_summary
from argosy.txn.coordinator.intent_resolver import IntentResolver
from argosy.txn.gc import collector, survey
from argosy.txn.gc.worker import GcWorker
from argosy.txn.protocol.config import Retention
from argosy.txn.protocol.errors import Aborted
from argosy.txn.protocol.replies import StartTsTooOld
from argosy.txn.requests.clear import ClearSpan
from argosy.txn.requests.gc import RaiseMinStartTs
from argosy.txn.requests.write import Prewrite
from tests.simulator.cluster_harness import ClusterHarness
from tests.simulator.runner import simulation

SETTLE_SECONDS = 3 * collector.CHECK_SECONDS


class Harness(ClusterHarness):
    """Three ranges with 100 keys each, which start at a, b and c."""

    def __init__(self):
        super().__init__()
        self.database = self.admin_client.database
        self.router = self.database.router
        for letter in (b"a", b"b", b"c"):
            self.split(letter)
        for letter in (b"a", b"b", b"c"):
            self.write(letter, 100)

    def split(self, key):
        self.execute(self.admin_operations.send_until_done(AdminSplit(USER_SPACE + key)))
        self.world.run(1.0)

    def write(self, letter, count):
        transaction = self.database.begin()
        transaction.write_many({letter + b"%03d" % number: b"v" * 100 for number in range(count)})
        self.execute(transaction.commit())

    def now(self):
        return self.execute(self.router.get_timestamps())

    def advance(self, seconds=SETTLE_SECONDS):
        assert self.execute(GcWorker(self.router, IntentResolver(self.router)).advance(self.now()))
        self.world.run(seconds)

    def replicas(self, key):
        replicas = [each for node in self.cluster.nodes if node.up for each in node.store.replicas.by_group.values()]
        return [
            each for each in replicas if each.group_id and each.machine.start <= USER_SPACE + key < each.machine.end
        ]

    def exact(self, key):
        """Return the summary of a range, which must be exact on all replicas."""
        for replica in self.replicas(key):
            mvcc = replica.machine.mvcc
            assert mvcc.statistics.summary() == exact_summary(mvcc.view.scan(*replica.machine.span()))
        return mvcc.statistics.summary()

    def keys_read(self, key):
        return sum(each.machine.keys_read for each in self.replicas(key))


@pytest.fixture
def harness(monkeypatch):
    monkeypatch.setattr(collector, "SMALL_RANGE_BYTES", 1_000)
    return Harness()


def test_only_the_range_with_garbage_is_woken(harness, monkeypatch):
    harness.write(b"a", 50)
    harness.world.run(SETTLE_SECONDS)
    before = harness.exact(b"a")
    assert before.dead_bytes * 2 == before.live_bytes
    applied = [each.raft.applied for each in harness.replicas(b"b")]
    for replica in harness.replicas(b"b"):
        replica.machine.mvcc.view = None
    harness.advance()
    assert [each.raft.applied for each in harness.replicas(b"b")] == applied
    assert harness.exact(b"a") == before._replace(size=before.live_bytes, dead_bytes=0, oldest_garbage=NEVER)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("has_new_leader", [False, True])
def test_idle_range_refuses_an_expired_transaction(harness, has_new_leader):
    reader, writer = harness.database.begin(), harness.database.begin()
    for transaction in (reader, writer):
        harness.execute(transaction.get(b"b001"))
    harness.advance()
    if has_new_leader:
        harness.leader(harness.replicas(b"b")[0].group_id).crash()
        harness.world.run(SETTLE_SECONDS)

    def use():
        writer.put(b"b001", b"late")
        for operation in (reader.get(b"b002"), writer.commit()):
            with pytest.raises(Aborted):
                yield from operation

    harness.execute(use())


def test_range_is_collected_while_spans_keep_being_cleared(harness, monkeypatch):
    monkeypatch.setattr(survey, "PAGE_BYTES", survey.ROW_COST_BYTES)
    harness.write(b"b", 100)
    harness.advance(seconds=0.0)
    command = ClearSpan(USER_SPACE + b"bx", USER_SPACE + b"by", dropped_ts=0, limit=1)
    for _ in range(40):
        harness.execute(harness.router.call(command.start, command, 5.0))
        harness.world.run(0.1)
    for replica in harness.replicas(b"b"):
        assert exact_summary(replica.machine.mvcc.view.scan(*replica.machine.span())).dead_bytes == 0


def test_little_garbage_waits_until_it_is_worth_a_scan(harness):
    harness.write(b"b", 1)
    for _ in range(3):
        harness.advance()
        assert harness.exact(b"b").dead_bytes
    harness.advance()
    assert not harness.exact(b"b").dead_bytes


@pytest.mark.long
def test_new_leader_does_not_start_the_wait_again(harness):
    harness.write(b"b", 1)
    for _ in range(3):
        harness.advance()
    leader = harness.leader(harness.replicas(b"b")[0].group_id)
    leader.crash()
    harness.advance()
    harness.world.run(collector.CHECK_SECONDS)
    leader.restart()
    harness.world.run(SETTLE_SECONDS)
    assert not harness.exact(b"b").dead_bytes


def test_nodes_that_never_finish_a_survey_still_reach_the_end_of_a_range(harness, monkeypatch):
    monkeypatch.setattr(survey, "PAGE_BYTES", 10 * survey.ROW_COST_BYTES)
    monkeypatch.setattr(collector, "PAUSE_SECONDS", 1.0)
    for _ in range(5):
        harness.put(b"b099", b"v" * 100)
    harness.advance(seconds=0.0)
    for _ in range(40):
        for node in harness.cluster.nodes:
            node.crash()
            node.restart()
        harness.world.run(10.0)
        if not any(each.machine.mvcc.statistics.summary().dead_bytes for each in harness.replicas(b"b")):
            return
    pytest.fail("the garbage has remained")


@pytest.mark.long
def test_lag_grows_until_a_due_range_is_collected(harness, monkeypatch):
    def lag():
        return max(monitoring_of(node.store)._sources.gc_collector.lag_seconds() for node in harness.cluster.nodes)

    harness.write(b"b", 100)
    monkeypatch.setattr(collector, "PAUSE_SECONDS", 10.0)
    harness.advance(seconds=9.0)
    assert lag() > 8.0
    harness.world.run(120.0)
    assert lag() == 0.0


def test_survey_corrects_the_estimates_of_a_split_and_an_upgrade(harness):
    harness.write(b"a", 10)
    harness.split(b"a020")
    for replica in harness.replicas(b"b"):
        replica.machine.mvcc.statistics = RangeStatistics(unpack_summary(b"", 5_000))
    harness.world.run(SETTLE_SECONDS)
    assert harness.exact(b"a").dead_bytes and not harness.exact(b"a020").dead_bytes
    ranges = harness.execute(harness.router.call_pd(ListRanges(USER_SPACE + b"b", 1), 5.0)).ranges
    summary = harness.exact(b"b")
    assert harness.execute(fetch_figures(harness.router, ranges)) == [
        (summary.size, 0, None, None, summary.newest_write)
    ]


def test_incremental_export_reads_only_the_changed_range_after_a_restart(harness):
    after = harness.now()
    for node in harness.cluster.nodes:
        node.crash()
        node.restart()
    harness.put(b"b007", b"new")
    reader = SpanReader(harness.database, [(USER_SPACE, MAX_KEY)], after, harness.now())
    versions = []
    while not reader.done:
        versions += harness.execute(reader.next_page()).versions
    assert [(key, value) for key, _, value in versions] == [(USER_SPACE + b"b007", b"new")]
    assert [harness.keys_read(each) for each in (b"a", b"b", b"c")] == [0, 100, 0]


def race_prewrite_with_bound(seed):
    """A prewrite is admitted before the preceding entry, which raises the GC bound, has been applied (rule F4)."""
    harness = ClusterHarness(seed)
    router, key = harness.admin_client.database.router, USER_SPACE + b"first"
    start_ts = harness.execute(router.get_timestamps())
    prewrite = Prewrite(bytes(range(16)), start_ts, start_ts, start_ts, ((key, b"late", False),), key, (key,), True)

    def race():
        return (yield from Gather([router.call(key, each, 5.0) for each in (RaiseMinStartTs(start_ts), prewrite)]))

    raft = harness.leader().store.replicas.by_group[1].raft
    applied = raft.applied
    _, result = harness.execute(race())
    assert raft.applied == applied + 2, "both commands have reached the log"
    assert result.reply == StartTsTooOld(0)


def test_prewrite_is_refused_by_a_bound_that_was_still_in_the_log():
    race_prewrite_with_bound(1)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    ("rival", "is_behind", "pauses"),
    [
        ("", False, 0),
        ("misses", False, collector.DISK_PAUSES),
        ("first pass", False, collector.DISK_PAUSES),
        ("misses", True, 0),
    ],
)
def test_survey_leaves_the_disk_to_others_for_a_bounded_time(harness, monkeypatch, rival, is_behind, pauses):
    (replica,) = [each for each in harness.replicas(b"a") if each.leader_term]
    store = harness.leader(replica.group_id).store
    surveyor = collector.NodeCollector(lambda: store, lambda: 0.5, float, Retention())
    surveyor._backlog[replica.group_id] = collector._Backlog(due_since=store.now - 601.0 * is_behind)
    monkeypatch.setattr(collector, "SMALL_RANGE_BYTES", 1 << 20)  # The nodes' own collectors then scan nothing.
    monkeypatch.setattr(survey, "PAGE_BYTES", 25 * survey.ROW_COST_BYTES)
    monkeypatch.setattr(store.state, "miss_count", count(1).__next__ if rival == "misses" else int)
    monkeypatch.setattr(store.state, "is_verifying", lambda: rival == "first pass")
    times, next_page = [], survey.Survey.next_page
    monkeypatch.setattr(survey.Survey, "next_page", lambda *given: times.append(store.now) or next_page(*given))
    store.start_task(surveyor._collect(replica.machine))
    harness.world.run(10.0)
    assert len(times) > 3
    for earlier, later in pairwise(times):
        assert later - earlier == pytest.approx(pauses * collector.DISK_PAUSE_SECONDS, abs=collector.DISK_PAUSE_SECONDS)


def run_with_slow_surveys(seed):
    """Run a workload under a short retention period, with surveys that overlap many writes and faults."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(simulation, "SHORT_RETENTION_PROBABILITY", 1.0)
        patch.setattr(survey, "PAGE_BYTES", 3 * survey.ROW_COST_BYTES)
        patch.setattr(collector, "REMOVED_ROWS_MAX", 3)
        patch.setattr("argosy.testing.sim.cluster.REPLICA_COMPARE_SECONDS", 0.1)
        simulation.Simulation(seed, ("bank", "sets", "lists")[seed % 3]).run()


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
def test_summaries_stay_safe_under_faults(seed):
    run_with_slow_surveys(seed)
