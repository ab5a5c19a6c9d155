"""The work that the Raft cores of a node ask for, in stages: propose, persist, send, apply.

Each stage runs once for all replicas, and a replica takes part only in the stages in which it has work. A follower that
has received an Append, for example, only adds its entries to the log record.
"""

from collections.abc import Collection

from argosy.node.protocol.events import GroupRecord
from argosy.node.raft.messages import RareWork
from argosy.node.replica.context import OutgoingRows, StoreContext
from argosy.node.replica.replica import NEXT_ENTRY_TOKEN, Replica


def advance(store: StoreContext, scheduled: Collection[Replica]) -> list[Replica]:
    """Take one output from the core of each replica, and carry it out. One that may have another is scheduled again.

    Returns the replicas whose timers, members or role may have changed, which excludes those that stay busy and steady.
    """
    for replica, rare in _persist_and_send(store, scheduled):
        if replica.is_removed:
            continue  # A split, merge or snapshot of an earlier replica has removed this one.
        first_index = replica.raft.applying + 1
        entries = replica.raft.take_committed()
        if entries:
            replica.on_committed(first_index, entries)
            if replica.queues is not None and replica.queues.reads_by_round:
                store.schedule(replica)  # A confirmed round may have waited for these entries.
        if rare is not None:
            replica.handle_rare_work(rare)
            store.schedule(replica)
    changed: list[Replica] = []
    for replica in scheduled:
        raft = replica.raft
        is_busy = raft.steady and not raft.quiesced
        if not is_busy or replica.busy_term != raft.term or replica.indexed_configuration is not raft.configuration:
            if replica.is_removed:
                continue
            replica.busy_term = raft.term if is_busy else 0
            replica.sync_role()
            # A quiesced replica that has just served a query will probably get another soon, so it keeps its queues.
            if raft.quiesced and not replica.had_request:
                replica.free_queues()
            replica.had_request = False
            changed.append(replica)
        if replica.leader_term and replica.machine is not None and replica.machine.may_have_tasks:
            for coroutine in replica.machine.background_tasks(store.now):
                store.start_task(coroutine)
    return changed


def _persist_and_send(store: StoreContext, scheduled: Collection[Replica]) -> list[tuple[Replica, RareWork | None]]:
    """Propose the admitted commands, and collect the log writes and the messages. Returns the work that is left.

    Writing and sending complete in a later step, so they give no core more work now.
    """
    outgoing: list[OutgoingRows] = []
    applying: list[tuple[Replica, RareWork | None]] = []
    for replica in scheduled:
        if replica.is_removed:
            continue
        raft = replica.raft
        if replica.parked_count or replica.leader_term != (0 if raft.leader_state is None else raft.term):
            replica.sync_role()
        if replica.leader_term and (queues := replica.queues) is not None:
            if queues.unproposed:
                if queues.parked:  # Some of these commands have waited for another entry.
                    replica.unpark(NEXT_ENTRY_TOKEN)
                replica.propose(queues)
            if queues.queued_reads:
                replica.start_read_round(queues)
        change, rows, held_rows, rare = raft.take_output()
        if change is not None:
            hard_state, first_index, entries, base = change
            record = GroupRecord(replica.group_id, hard_state, first_index, entries, base)
            store.log_batcher.persist(replica, record, held_rows)
        elif held_rows:
            store.log_batcher.send_after_sync(replica, held_rows)
        if rows:
            outgoing.append((replica, rows))
        if raft.commit > raft.applying or rare is not None:
            applying.append((replica, rare))
    if outgoing:
        store.send_raft(outgoing)
    return applying
