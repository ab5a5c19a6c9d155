"""The handling of the `Ready` of many replicas, in stages: propose, persist, send, apply.

Each stage runs once for all replicas, and a replica takes part only in the stages in which it has work. A follower that
has received an Append, for example, only adds its entries to the log record.
"""

from collections.abc import Sequence

from argosy.node.protocol.events import GroupRecord
from argosy.node.raft.messages import Ready
from argosy.node.replica.context import OutgoingMessages, StoreContext
from argosy.node.replica.log_writes import LogWrite
from argosy.node.replica.replica import Replica

Readies = list[tuple[Replica, Ready]]


def handle_readies(store: StoreContext, scheduled: Sequence[Replica]) -> list[Replica]:
    """Handle one `Ready` of each replica, and schedule those that may have another. Returns those that still exist."""
    by_group = store.replicas.by_group
    replicas = [each for each in scheduled if by_group.get(each.group_id) is each]
    _sync_roles(replicas)
    persisting, applying = _take_readies(replicas)
    if persisting:
        _persist_and_send(store, persisting)
    if applying:
        _apply(store, applying)
        replicas = [each for each in replicas if by_group.get(each.group_id) is each]
        _sync_roles(replicas)
    for replica in replicas:
        if replica.leader_term and replica.machine is not None and replica.machine.may_have_tasks:
            for coroutine in replica.machine.background_tasks(store.now):
                store.start_task(coroutine)
        # A quiesced replica that has just served a query will probably get another soon, so it keeps its queues.
        if replica.raft.quiesced and not replica.had_request:
            replica.free_queues()
        replica.had_request = False
    return replicas


def _sync_roles(replicas: list[Replica]) -> None:
    """Update the replicas whose leadership has begun or ended, or whose requests wait for a leader."""
    for replica in replicas:
        raft = replica.raft
        leader_term = raft.term if raft.leader_state is not None else 0
        if leader_term != replica.leader_term or (replica.parked_count and not leader_term):
            replica.sync_role(leader_term)


def _take_readies(replicas: list[Replica]) -> tuple[Readies, Readies]:
    """Pass the admitted commands and queued reads to the Raft cores.

    Returns the work of the cores that have something to persist or send, and of those that have something to apply.
    """
    persisting: Readies = []
    applying: Readies = []
    for replica in replicas:
        queues = replica.queues
        if queues is not None:
            if queues.unproposed:
                replica.propose_with_waiting(queues)
            if queues.queued_reads:
                replica.start_read_round(queues)
        ready = replica.raft.ready()
        if ready is not None:
            if ready.hard_state is not None or ready.messages or ready.messages_after_append:
                persisting.append((replica, ready))
            if ready.committed or ready.has_uncommon:
                applying.append((replica, ready))
    return persisting, applying


def _persist_and_send(store: StoreContext, readies: Readies) -> None:
    """Collect the log writes and the messages. Both complete in a later step, so they give no core more work now."""
    writes: list[LogWrite] = []
    outgoing: list[OutgoingMessages] = []
    for replica, ready in readies:
        if ready.hard_state is not None:  # Every change of the log comes with a hard state.
            change = GroupRecord(replica.group_id, ready.hard_state, ready.first_index, ready.entries, ready.base)
            writes.append((replica, change, ready.messages_after_append))
        elif ready.messages_after_append:
            store.log_batcher.send_after_sync(replica, ready.messages_after_append)
        if ready.messages:
            outgoing.append((replica, ready.messages))
    if writes:
        store.log_batcher.persist_all(writes)
    if outgoing:
        store.send_raft(outgoing)


def _apply(store: StoreContext, readies: Readies) -> None:
    """Apply the committed entries, serve the confirmed reads, and start the snapshots."""
    by_group = store.replicas.by_group
    for replica, ready in readies:
        if by_group.get(replica.group_id) is not replica:
            continue  # A split, merge or snapshot of an earlier replica has removed this one.
        if ready.committed:
            replica.on_committed(ready.first_committed_index, ready.committed)
        if ready.has_uncommon:
            replica.handle_uncommon(ready)
            store.schedule(replica)
        elif replica.queues is not None and replica.queues.reads_by_round:
            store.schedule(replica)  # A confirmed round may have waited for these entries.
