"""The events of a node's connections, other than the frames that they carry."""

from typing import TYPE_CHECKING

from argosy.node.protocol.access import Sender
from argosy.node.protocol.events import Connected, Disconnected, Hello, PartialFrame, PeerRole, SendBacklog

if TYPE_CHECKING:
    from argosy.node.raftstore.store import Store


def on_connected(store: "Store", event: Connected) -> None:
    """Register a new connection of a node or a client."""
    store.outbox.is_unused = False
    if event.hello.role == PeerRole.NODE:
        store.outbox.gate.on_connected(event)
        store.outbox.on_connected(event.hello.node, event.conn_id)
        _learn_addresses(store, event.hello)
        store.hooks.on_node_connected(event.hello.node)
    elif event.user:
        store.access.user_by_connection[event.conn_id] = Sender(event.user, event.key_id)
    if event.peer:
        store.access.peer_by_connection[event.conn_id] = event.peer


def _learn_addresses(store: "Store", hello: Hello) -> None:
    routes = store.hooks.routes
    routes.update_pd_nodes(hello.routes, hello.incarnations)
    if routes.address(hello.node) is not None:  # An unknown node may have been removed.
        routes.learn_addresses(((hello.node, hello.address),), ((hello.node, hello.incarnation),))


def on_disconnected(store: "Store", event: Disconnected) -> None:
    """Forget a connection, and end what waited for it."""
    node = store.outbox.on_disconnected(event.conn_id, event.node, store.now, event.rejected)
    if node:
        store.coroutines.on_disconnect(node)
        if node not in store.outbox.connection_by_node:
            store.liveness.on_disconnected(node)
    elif event.conn_id >= 0:
        store.access.user_by_connection.pop(event.conn_id, None)
        store.access.peer_by_connection.pop(event.conn_id, None)
        store.dispatcher.on_client_closed(event.conn_id)
    store.reply_budget.update(SendBacklog(event.conn_id, 0, store.now))


def on_partial_frame(store: "Store", event: PartialFrame) -> None:
    """Count the first bytes of a large frame as a sign of life."""
    store.outbox.detector.on_partial_frame(event.conn_id, store.now)


def on_send_backlog(store: "Store", event: SendBacklog) -> None:
    """Record how many bytes of replies a connection has yet to send."""
    store.reply_budget.update(event)
