"""Tests of steady groups, which have no timers (rules Z10 to Z12).

Each scenario loses the messages whose absence a timer would notice. The scenarios take a seed for the mutation runner.
"""

from collections import Counter
from math import inf

import pytest

from argosy.node.base.coroutine import Send
from argosy.node.liveness.support import SupportGrant
from argosy.node.protocol.messages import ChangeMembers
from argosy.node.raft.messages import (
    STEADY,
    Append,
    AppendReply,
    Checkpoint,
    Heartbeat,
    HeartbeatReply,
    Quiesce,
    SteppedDown,
)
from argosy.node.raft.rows import decode_row
from argosy.node.replica import steady
from argosy.node.replica.liveness import ReplicaLiveness
from argosy.testing.sim.builder import SimClient
from argosy.txn.protocol.errors import OutcomeUnknown, Unavailable
from tests.simulator.cluster_harness import RANGE_ID, ClusterHarness
from tests.simulator.replication.waves_support import Load


class Group(ClusterHarness):
    """A steady range on three nodes. `lost` holds the (kind of message, target node) pairs that are dropped."""

    def __init__(self, seed):
        super().__init__(seed)
        self.lost = set()
        self.sent = Counter()
        for node in self.cluster.nodes:
            self._filter_messages(node.store.outbox)
        assert self.world.run(10.0, self.is_quiesced)
        self.leading = self.leader()
        self.first, self.second = (each for each in self.cluster.nodes if each is not self.leading)

    def _filter_messages(self, outbox):
        send = outbox.send_raft

        def send_some(node, rows, now):
            kinds = [type(decode_row(row)) if row[1] == RANGE_ID else None for row in rows]
            self.sent.update(kinds)
            send(node, [row for row, kind in zip(rows, kinds, strict=True) if (kind, node) not in self.lost], now)

        outbox.send_raft = send_some

    def raft(self, node):
        return node.store.replicas.by_group[RANGE_ID].raft

    def rafts(self):
        return [self.raft(each) for each in self.cluster.nodes]

    def is_quiesced(self):
        """Return whether all replicas are idle, and have applied the same log."""
        rafts = self.rafts()
        return all(each.steady and each.quiesced for each in rafts) and len({each.applied for each in rafts}) == 1

    def has_new_leader(self):
        return self.raft(self.first).can_serve or self.raft(self.second).can_serve

    def keep_writing(self, value=b"value"):
        def write():
            while True:
                try:
                    yield from self.admin_client.database.put(b"busy", value)
                except OutcomeUnknown, Unavailable:
                    return

        self.admin_client.spawn(write())
        self.world.run(0.3)


def busy_group_has_no_timers(seed):
    group = Group(seed)
    group.keep_writing()
    assert not group.world.run(1.0, lambda: any(each.deadline < inf or not each.steady for each in group.rafts()))
    assert group.sent[Append] > 100


def rare_writes_need_no_quiesce(seed):
    group = Group(seed)
    group.sent.clear()
    for _ in range(10):
        group.put(b"rare", b"value")
        assert group.world.run(0.5, group.is_quiesced)
    assert group.sent[Quiesce] == 0
    assert group.sent[Heartbeat] <= 25, "one heartbeat tells each follower of a commit"


def idle_group_is_checked(seed):
    """The entry of a check wakes a leader without a request, and its followers must still learn of the commit."""
    group = Group(seed)
    replica = group.leading.store.replicas.by_group[RANGE_ID]
    replica.pending()
    applied = replica.raft.applied
    group.leading.store.schedule(replica)
    replica.raft.step(Checkpoint())
    group.leading.stepper.request_step()
    assert group.world.run(0.5, lambda: group.is_quiesced() and replica.raft.applied > applied)


def last_append_is_lost(seed):
    _write_and_lose(Group(seed), Append)


def last_commit_index_is_lost(seed):
    _write_and_lose(Group(seed), Heartbeat)


def _write_and_lose(group, kind):
    group.lost = {(kind, group.first.node)}
    group.put(b"last", b"value")
    group.world.run(1.0)
    assert group.raft(group.first).applied < group.raft(group.leading).applied
    group.lost = set()
    assert group.world.run(0.5, group.is_quiesced)


def acknowledgements_are_lost(seed):
    group = Group(seed)
    group.lost = {(AppendReply, group.leading.node)}
    committed = group.raft(group.leading).commit
    group.admin_client.spawn(group.admin_client.database.put(b"last", b"value"))
    group.world.run(0.5)
    assert group.raft(group.leading).commit == committed
    group.lost = set()
    assert group.world.run(0.3, lambda: group.raft(group.leading).commit > committed)


def step_down_is_lost(seed):
    group = Group(seed)
    group.keep_writing()
    group.admin_client.stop()
    group.lost = {(kind, each.node) for each in group.cluster.nodes for kind in (SteppedDown, Heartbeat)}
    group.leading.store.replicas.by_group[RANGE_ID].resign()
    # This is less than an election timeout.
    assert group.world.run(0.55, lambda: not group.raft(group.first).steady and not group.raft(group.second).steady)
    group.lost = set()
    assert group.world.run(2.0, group.is_quiesced)


def leader_removes_itself_and_dies(seed):
    group = Group(seed)
    group.keep_writing()
    remaining = (group.first, group.second)
    change = ChangeMembers(tuple(each.node for each in remaining), (), tuple(each.node for each in group.cluster.nodes))

    def remove_leader():
        yield Send(group.leading.node, RANGE_ID, 0, change, 1.0)

    def is_removed(node):
        configuration = group.raft(node).configuration
        return len(configuration.voters) == 2 and not configuration.outgoing

    group.admin_client.spawn(remove_leader())
    assert group.world.run(1.0, lambda: all(map(is_removed, remaining)))
    group.leading.crash()
    assert group.world.run(2.0, group.has_new_leader)


def follower_reads_beside_large_values(seed):
    """Large entries are applied in a later step, which must also answer the reads that wait for them."""
    group = Group(seed)
    group.keep_writing(b"v" * 4_000)
    reader = SimClient(group.world, "reader", [group.first.address])
    reader.client.router.nearest_node = lambda *_: group.first.node
    database = reader.open_core(nearest=True)
    raft, reads = group.raft(group.first), group.first.store.dispatcher.follower_reads
    missing_entries = []

    def read():
        while True:
            yield from database.get(b"first")

    def note_waits(*_):
        missing_entries.extend(each.index - raft.applied for grants in reads.awaiting_apply.values() for each in grants)

    group.cluster.step_observers.append(note_waits)
    reader.spawn(read())
    group.world.run(1.0)
    assert min(missing_entries) > 0


def disk_stalls(seed):
    group = Group(seed)
    group.keep_writing()
    group.leading.stall_seconds = 30.0
    assert group.world.run(group.settings.disk_stall_seconds + 0.6, group.has_new_leader)


def leader_cannot_receive(seed):
    group = Group(seed)
    group.keep_writing()
    group.world.network.block([(each.name, group.leading.name) for each in (group.first, group.second)])
    assert group.world.run(1.4, lambda: group.raft(group.leading).leader_state is None)
    assert group.world.run(1.0, group.has_new_leader)


def group_quiesces_without_a_follower(seed):
    """The follower's grants are late, but its support epoch goes on, so nothing wakes it."""
    group = Group(seed)
    support = group.leading.store.liveness.support
    receive = support.receive

    def lose_grants(source, message, now):
        if source != group.first.node or type(message) is not SupportGrant:
            receive(source, message, now)

    support.receive = lose_grants
    group.lost = {(Append, group.first.node)}
    group.put(b"last", b"value")
    assert group.world.run(2.0, lambda: group.raft(group.leading).quiesced)
    assert group.raft(group.first).steady
    del support.receive
    group.lost = set()
    assert group.world.run(1.0, group.is_quiesced)


def late_heartbeat_arrives(seed):
    group = Group(seed)
    leader, follower = group.raft(group.leading), group.raft(group.first)
    late = Heartbeat(leader.term, leader.commit - 1, 0, STEADY)
    leader.send(follower.replica_id, late)
    group.leading.store.schedule(group.leading.store.replicas.by_group[RANGE_ID])
    group.sent.clear()
    assert group.world.run(2.0, lambda: group.sent[HeartbeatReply])
    assert group.world.run(10.0, group.is_quiesced)


def only_a_follower_stores_an_entry(seed):
    """The leader and that follower lose power. The follower must not apply the entry when it returns."""
    group = Group(seed)
    leading, first = group.leading, group.first
    committed = group.raft(first).commit
    group.lost = {(Append, group.second.node)}
    leading.stall_seconds = 5.0
    writer = SimClient(group.world, "writer", [leading.address])
    writer.spawn(writer.open_core().put(b"first", b"uncommitted"))
    assert group.world.run(1.0, lambda: group.raft(first).log.stable > committed)
    writer.stop()
    leading.stop(True)
    for store in leading.log_store, leading.state_store:
        store.crash(lambda _: 0)  # The write in progress is lost.
    first.crash()
    group.lost = set()
    leading.restart()
    group.put(b"other", b"value")
    first.restart()
    assert group.world.run(10.0, group.is_quiesced)
    assert group.get(b"first") == b"row"


def acknowledgement_of_an_earlier_term_arrives(seed):
    """The late row names an index that the present term uses for another entry."""
    group = Group(seed)
    leader, follower = group.raft(group.leading), group.raft(group.first)
    committed = leader.commit
    group.lost = {(Append, each.node) for each in group.cluster.nodes}
    group.admin_client.spawn(group.admin_client.database.put(b"last", b"value"))
    assert group.world.run(1.0, lambda: leader.log.stable > committed)
    follower.send(leader.replica_id, AppendReply(leader.term - 1, leader.log.last_index))
    group.first.store.schedule(group.first.store.replicas.by_group[RANGE_ID])
    group.sent.clear()
    group.world.run(0.5)
    assert group.sent[AppendReply] and leader.commit == committed
    group.lost = set()
    assert group.world.run(1.0, lambda: leader.commit > committed)


SCENARIOS = {
    each.__name__: each
    for each in (
        busy_group_has_no_timers,
        rare_writes_need_no_quiesce,
        idle_group_is_checked,
        last_append_is_lost,
        last_commit_index_is_lost,
        acknowledgements_are_lost,
        late_heartbeat_arrives,
        step_down_is_lost,
        leader_removes_itself_and_dies,
        follower_reads_beside_large_values,
        disk_stalls,
        leader_cannot_receive,
        group_quiesces_without_a_follower,
        only_a_follower_stores_an_entry,
        acknowledgement_of_an_earlier_term_arrives,
    )
}


@pytest.mark.parametrize("name", SCENARIOS)
def test_scenario(name):
    SCENARIOS[name](1)


def test_writes_of_a_steady_group_update_no_index_or_timer(monkeypatch):
    group = Group(1)
    group.keep_writing()
    changed = []
    reindex = ReplicaLiveness.reindex
    monkeypatch.setattr(ReplicaLiveness, "reindex", lambda self, each: changed.append(each.raft) or reindex(self, each))
    before = group.raft(group.leading).commit
    group.world.run(1.0)
    assert group.raft(group.leading).commit - before > 100
    assert sum(each in group.rafts() for each in changed) <= 30


@pytest.mark.sampled(every=2)
@pytest.mark.extended
@pytest.mark.parametrize("limit", ["PASS_GROUPS_MAX", "PASS_BYTES_MAX"])
def test_pass_goes_on_in_later_steps(monkeypatch, limit):
    load = Load()
    follower = load.nodes[load.await_backlog()]
    visits = Counter()
    store, on_pass = load.nodes[3].store, steady.on_pass

    def count(raft, leader):
        visits[store.steps] += leader.deferred is not None and leader.deferred.next <= raft.log.last_index
        on_pass(raft, leader)

    monkeypatch.setattr(steady, limit, 1)
    monkeypatch.setattr(steady, "on_pass", count)
    written = {group_id: raft.log.last_index for group_id, raft in load.leaders().items()}
    load.world.run(0.12)
    assert max(visits.values()) == 1
    assert all(follower.store.replicas.by_group[each].raft.log.stable >= index for each, index in written.items())
