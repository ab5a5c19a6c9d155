"""The announcement that a cluster uses locks, which makes a node take them over when it becomes a leader (rule N5).

A range's first lock makes its leader ask all connected nodes. A node that connects later, as after a restart, is told
by each node that knows. A cluster without locks thus sends nothing. Nodes of release 0.7.0 and earlier understand that
announcement but never send it, so they are asked instead.
"""

from collections.abc import Sequence
from typing import Final

from argosy.node.base.coroutine import Coro, Gather, Send, Sleep
from argosy.node.raftstore.store import Store
from argosy.ranges.base.keys import MAX_KEY, MIN_KEY
from argosy.txn.contention.handover import TAKE_OVER_SECONDS
from argosy.txn.contention.lock_messages import LOCK_SECONDS, ListLocks, LocksHandedOver, LocksListed, TakeOverLocks
from argosy.txn.protocol.config import LOCKS_VERSION

ANNOUNCING_VERSION: Final = 17  # A node that supports this cluster version sends announcements.
# No group has this id, and the span is empty. The request therefore moves no lock in any release.
ANNOUNCEMENT: Final = TakeOverLocks(-1, b"", b"")
RETRY_SECONDS: Final = 0.1


def announce_locks(store: Store, node: int) -> Coro[None]:
    """Tell a node that has just connected. It may refuse at first, while it is busy or lacks the cluster version."""
    connections, deadline = store.outbox.connection_by_node, store.now + LOCK_SECONDS
    conn_id = connections.get(node)
    while conn_id is not None and connections.get(node) == conn_id and store.now < deadline:
        if type((yield Send(node, 0, 0, ANNOUNCEMENT, TAKE_OVER_SECONDS))) is LocksHandedOver:
            return
        yield Sleep(RETRY_SECONDS)


def silent_peers(store: Store) -> list[int]:
    """Return the connected nodes that may have locks and would not announce that."""
    older, nodes = store.outbox.gate.older, store.outbox.node_by_connection
    if not older or store.hooks.versions.version < LOCKS_VERSION:
        return []
    return sorted({nodes[conn_id] for conn_id, highest in older.items() if highest < ANNOUNCING_VERSION})


def has_any_lock(nodes: Sequence[int]) -> Coro[bool]:
    """Return whether one of the nodes has a lock. Unlike a take-over, this does not make them expect locks."""
    query = ListLocks(MIN_KEY, MAX_KEY)
    replies = yield from Gather(tuple([Send(node, 0, 0, query, TAKE_OVER_SECONDS) for node in nodes]))
    return any(type(each) is LocksListed and each.locks for each in replies)
