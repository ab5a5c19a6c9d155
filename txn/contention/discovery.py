"""The announcement that a cluster uses locks, which makes a node take them over when it becomes a leader (rule N5).

A range's first lock makes its leader ask all connected nodes. A node that connects later, as after a restart, is told
by each node that knows. A cluster without locks thus sends nothing.
"""

from typing import Final

from argosy.node.base.coroutine import Coro, Send, Sleep
from argosy.node.raftstore.store import Store
from argosy.txn.contention.handover import TAKE_OVER_SECONDS
from argosy.txn.contention.lock_messages import LOCK_SECONDS, LocksHandedOver, TakeOverLocks

# No group has this id, and the span is empty. The request therefore moves no lock.
ANNOUNCEMENT: Final = TakeOverLocks(-1, b"", b"")
RETRY_SECONDS: Final = 0.1


def announce_locks(store: Store, node: int) -> Coro[None]:
    """Tell a node that has just connected. It may refuse at first, while it is busy."""
    connections, deadline = store.outbox.connection_by_node, store.now + LOCK_SECONDS
    conn_id = connections.get(node)
    while conn_id is not None and connections.get(node) == conn_id and store.now < deadline:
        if type((yield Send(node, 0, 0, ANNOUNCEMENT, TAKE_OVER_SECONDS))) is LocksHandedOver:
            return
        yield Sleep(RETRY_SECONDS)
