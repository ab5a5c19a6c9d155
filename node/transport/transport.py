"""Links: every socket of a process behind one selector, whose descriptor a driver waits for.

Owns listening, dialling, handshakes, outgoing bytes. Does not own what frames mean or when to dial again.

    links = Links(host.hello)                   # a client: Links(lambda: Hello(Role.CLIENT, b"", 0, 0, "", ()))
    address = links.listen("127.0.0.1:0")       # nodes only
    links.dial(2, "127.0.0.1:7402", now)        # then LinkUp(link, hello), or LinkDown(-1, 2) and `links.trouble`
    for event in links.poll(now, seconds): …    # LinkUp, LinkDown, Frame, Receiving, Unsent
    links.send(link, Kind.REQUESTS, rows)       # encoded at once, kept
    links.flush(now)                            # one send for each link
Read next: node/drivers/event_loop.py, node/transport/connection.py, node/transport/sockets.py.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

from argosy.node.base.config import HANDSHAKE_TIMEOUT_SECONDS, SEND_STALL_SECONDS
from argosy.node.base.errors import Malformed
from argosy.node.protocol.events import (
    HEARTBEAT,
    Connected,
    Disconnected,
    Frame,
    FrameKind,
    Hello,
    PartialFrame,
    PeerRole,
    SendBacklog,
)
from argosy.node.transport.address import is_ip_literal
from argosy.node.transport.connection import Connection
from argosy.node.transport.descriptor_limits import descriptor_budget
from argosy.node.transport.frame import encode_frame, encode_frames
from argosy.node.transport.handshake import (
    ALREADY_CONNECTED_MESSAGE,
    NOT_A_NODE_MESSAGE,
    allowed_kinds,
    check_handshake,
    decode_hello,
    encode_hello,
    is_misdirected,
    prefer_new_connection,
)
from argosy.node.transport.heartbeat import reason_to_close
from argosy.node.transport.sockets import (
    READ,
    WRITE,
    Endpoint,
    Listener,
    Poller,
    configure_socket,
    connect_error,
    is_unacknowledged,
    resolve_address,
    resolve_blocking,
    start_connect,
)
from argosy.node.transport.tls import TlsContexts, TlsPipe

RECEIVED_BYTES_MAX: Final = 256 << 10  # one recv
REFUSAL_LOG_INTERVAL_SECONDS: Final = 10.0  # between two log lines about surplus clients
ResolveFunction = Callable[[str, Callable[[list[Endpoint] | str], None]], None]


class Transport:
    """All links of one process.

    1. A link's number is never used twice. Its events are LinkUp, then Frames, then LinkDown.
    2. Between two nodes stands one link; if both dialled at once, both keep the same one.
    3. Bytes without sense close the link they came by, and nothing else.
    4. A link on which more waits than OUTBOX_BYTES_MAX is full: no client is heard on it, and Raft's messages are lost,
       so what waits grows by the answers to what was asked before. It is closed if its other side takes nothing.
    5. All of it belongs to one thread at a time, but `wake` and `wait`.
    6. Clients and incoming handshakes never take the descriptors that are reserved for the node (node/transport/descriptor_limits.py).
    """

    def __init__(
        self,
        hello: Callable[[], Hello],
        tls: TlsContexts | None = None,
        resolve: ResolveFunction = resolve_blocking,
        log: Callable[..., None] = lambda event, **facts: None,
    ) -> None:
        """`hello` says who we are; `resolve` looks names up (a loop must not wait for it: node/transport/resolver.py);
        `note(event, **facts)` is told what an operator may want to read, never a secret."""
        self._hello = hello
        self.tls = tls
        self._resolve = resolve
        self._log = log
        self._poller = Poller()
        self.wake, self.wait, self.watch = self._poller.wake, self._poller.wait, self._poller.watch
        self.prefetch = self._poller.prefetch
        self._connections: dict[int, Connection] = {}
        self._handshaking: dict[int, Connection] = {}
        self._by_node: dict[int, Connection] = {}
        self._clients: set[int] = set()
        self._refusal_logged_at = float("-inf")
        self._dirty: dict[Connection, None] = {}  # in whose outboxes `flush` finds something new
        self._events: list[Any] = []
        self._resolved: deque[tuple[int, list[Endpoint] | str]] = deque()
        self._last_conn_id = 0
        self._buffer = bytearray(RECEIVED_BYTES_MAX)
        self._view = memoryview(self._buffer)
        self._listener: Listener | None = None
        self._now = 0.0
        self.large_frame_at = float("-inf")  # when a large frame was last being sent or received
        self.last_error = ""
        self.foreign_hello: Hello | None = None  # the last node of another cluster that dialled us

    # -- for drivers -----------------------------------------------------------------------------------------------

    def fileno(self) -> int:
        """A descriptor that is readable when `poll` has something to do."""
        return self._poller.descriptor

    @property
    def wake_at(self) -> float:
        """When `poll` must be called next even if nothing is ready: now (0), at a handshake's deadline, or never."""
        if self._events or self._resolved:
            return 0.0
        first = float("inf") if self._listener is None else self._listener.paused_until
        for conn in self._handshaking.values():
            first = min(first, conn.deadline)
        return first

    def poll(self, now: float, timeout: float = 0.0) -> list[Any]:
        """What has happened; waits up to `seconds` for something if nothing has. `now` is the node's clock."""
        self._now = now
        for key, mask in self._poller.select(0.0 if self._events or self._resolved else timeout):
            conn = key.data
            if type(conn) is not Connection:
                conn()
            elif conn.socket is None:
                pass  # dropped by an earlier event of this poll
            elif conn.connecting:
                self._on_connected(conn)
            else:
                if mask & WRITE:
                    self._write(conn)
                if mask & READ and conn.socket is not None:
                    self._receive(conn)
        while self._resolved:
            self._on_resolved(*self._resolved.popleft())
        if self._handshaking:
            self._expire_handshakes(now)
        if self._listener is not None and now >= self._listener.paused_until:
            self._listener.resume()
        events, self._events = self._events, []
        return events

    def peer_certificate(self, conn_id: int) -> bytes | None:
        """The certificate of a link's other side; None without TLS, or if the link is gone."""
        conn = self._connections.get(conn_id)
        return None if conn is None or conn.tls is None else conn.tls.peer_certificate()

    def watched_ready(self) -> bool:
        """Whether a descriptor of `watch` was ready in a poll since the last call."""
        ready, self._poller.watched_ready = self._poller.watched_ready, False
        return ready

    def disconnect_all(self) -> None:
        """Close every link, and take no more: whoever waits for an answer hears at once that none comes."""
        for conn in list(self._connections.values()):
            self._remove(conn)
        if self._listener is not None:
            self._listener.close()
            self._listener = None

    def close(self) -> None:
        """Close everything; nothing is told any more."""
        self.disconnect_all()
        self._poller.close()
        self._events.clear()

    # -- listening -------------------------------------------------------------------------------------------------

    def listen(self, address: str, insecure: bool = False) -> str:
        """Take links at an address; returns it with the port in use. Raises `AddressError`.

        Any address that other machines can reach needs TLS, or `insecure` in so many words.
        """
        assert self._listener is None, "a process listens once"
        self._listener = Listener(address, self.tls is not None or insecure, self._poller, self._accept)
        return self._listener.address

    def _accept(self) -> None:
        assert self._listener is not None, "only a listener is accepted from"
        limit = descriptor_budget().handshakes_max(len(self._clients))
        incoming = deque([conn for conn in self._handshaking.values() if not conn.outbound])
        # Accepting only a part of the limit at once gives each newcomer some polls in which to send its Hello.
        for sock in self._listener.accept(self._now, self._log, max(1, limit // 4)):
            if len(incoming) >= limit:
                self._drop(incoming.popleft(), f"{limit} handshakes are under way; this is the oldest")
            conn = self._new_connection(0, outbound=False)
            incoming.append(conn)
            conn.socket = sock
            configure_socket(sock)
            if self.tls is not None:
                conn.tls = TlsPipe(self.tls.server_context, server_side=True)
            self._poller.register(sock, READ, conn)

    # -- dialling --------------------------------------------------------------------------------------------------

    def dial(self, node: int, address: str, now: float) -> int:
        """Make a link to an address where `node` is expected (0 or less: whoever answers); returns its number.

        LinkUp follows, or LinkDown(-1, node).
        """
        self._now = now
        if node > 0:
            self._abandon_dials(node, keep=1)
        conn = self._new_connection(node, outbound=True)

        def resolved(endpoints: list[Endpoint] | str) -> None:
            self._resolved.append((conn.conn_id, endpoints))
            self.wake()

        host = address.rpartition(":")[0].strip("[]")
        if is_ip_literal(host):
            self._on_resolved(conn.conn_id, resolve_address(address))
        else:
            self._resolve(address, resolved)
        return conn.conn_id

    def _abandon_dials(self, node: int, keep: int) -> None:
        """Close the dials to a node that still wait for TCP's handshake, except for the `keep` oldest.

        Otherwise an unreachable node would hold a descriptor for each repeated dial. The oldest runs to its deadline,
        which a slow network or a name with several addresses may need.
        """
        waiting = [conn for conn in self._handshaking.values() if conn.node == node and conn.connecting]
        for conn in waiting[keep:]:
            self._remove(conn)

    def _new_connection(self, node: int, outbound: bool) -> Connection:
        self._last_conn_id += 1
        conn = Connection(self._last_conn_id, node, outbound, self._now + HANDSHAKE_TIMEOUT_SECONDS)
        self._connections[conn.conn_id] = self._handshaking[conn.conn_id] = conn
        return conn

    def _on_resolved(self, conn_id: int, endpoints: list[Endpoint] | str) -> None:
        conn = self._connections.get(conn_id)
        if conn is None:
            return  # its deadline was sooner
        if isinstance(endpoints, str):
            self._drop(conn, endpoints)
        else:
            conn.endpoints = endpoints
            self._connect(conn, "no address")

    def _connect(self, conn: Connection, reason: str) -> None:
        """Try the next place of a link that is being dialled; one of several has its share of the time, and no more."""
        while conn.endpoints:
            conn.deadline = self._now + HANDSHAKE_TIMEOUT_SECONDS / len(conn.endpoints)
            endpoint = conn.endpoints.pop(0)
            try:
                conn.socket = start_connect(endpoint)
            except OSError as error:
                reason = f"{endpoint[1][0]}: {error.strerror or error}"
                continue
            self._poller.register(conn.socket, WRITE, conn)
            return
        self._drop(conn, reason)

    def _on_connected(self, conn: Connection) -> None:
        reason = connect_error(conn.socket)
        if reason:
            self._drop(conn, reason)
            return
        conn.connecting = False
        self._poller.modify(conn.socket, READ, conn)
        if self.tls is None:
            self._enqueue_frame(conn, FrameKind.HELLO, encode_hello(replace(self._hello(), expected_node=conn.node)))
        else:
            conn.tls = TlsPipe(self.tls.client_context, server_side=False)
            self._on_data(conn, b"")  # the first bytes of TLS are ours

    def _expire_handshakes(self, now: float) -> None:
        for conn in [conn for conn in self._handshaking.values() if conn.deadline <= now]:
            self._drop(conn, "no handshake in time")

    # -- handshake -------------------------------------------------------------------------------------------------

    def _on_handshake_frame(self, conn: Connection, kind: int, payload: Any) -> None:
        """The first frame of a link."""
        if kind == FrameKind.REFUSED:
            self._drop(conn, f"refused: {payload}" if type(payload) is str else "refused")
            return
        remote, local = decode_hello(payload), self._hello()
        if remote is None:
            raise Malformed("a Hello of the wrong form")
        reason = check_handshake(local, remote, conn.outbound, conn.node)
        if reason is None and remote.role == PeerRole.NODE and not conn.peer_may_be_node():
            reason = NOT_A_NODE_MESSAGE
        if (
            reason is None
            and remote.role == local.role == PeerRole.NODE
            and not self._resolve_duplicate(conn, local.node, remote)
        ):
            reason = ALREADY_CONNECTED_MESSAGE
        if reason is None and remote.role == PeerRole.CLIENT:
            reason = self._refuse_surplus_client(local.node)
        if reason is not None:
            if not conn.outbound:
                if remote.role == PeerRole.NODE and remote.cluster != local.cluster:
                    self.foreign_hello = remote
                elif is_misdirected(local, remote) and remote.node not in self._by_node and conn.peer_may_be_node():
                    self.dial(remote.node, remote.address, self._now)
                self._enqueue_frame(conn, FrameKind.REFUSED, reason)
                conn.try_flush()
            self._drop(conn, reason)
            return
        if not conn.outbound:
            self._enqueue_frame(conn, FrameKind.WELCOME, encode_hello(local))
        self._establish(conn, local, remote)

    def _refuse_surplus_client(self, node: int) -> str | None:
        """Return the reason to refuse one more client, or None if there is room for it."""
        budget = descriptor_budget()
        if len(self._clients) < budget.clients_max:
            return None
        reason = budget.refusal(node)
        if self._now - self._refusal_logged_at >= REFUSAL_LOG_INTERVAL_SECONDS:
            self._refusal_logged_at = self._now
            self._log("client connection refused", why=reason)
        return reason

    def _resolve_duplicate(self, conn: Connection, local_node: int, remote: Hello) -> bool:
        """Whether a new link to a node stays beside the one that stands; the other one is dropped."""
        old = self._by_node.get(remote.node)
        if old is None or old.hello is None:
            return True
        candidates = (old.hello.incarnation, old.outbound), (remote.incarnation, conn.outbound)
        keep_new = prefer_new_connection(local_node, remote.node, *candidates, self._now - old.established_at)
        if keep_new:
            self._drop(old, "a newer link took its place")
        return keep_new

    def _establish(self, conn: Connection, local: Hello, remote: Hello) -> None:
        del self._handshaking[conn.conn_id]
        conn.established, conn.hello, conn.established_at = True, remote, self._now
        if remote.role == PeerRole.NODE:
            conn.node = remote.node
            if local.role == PeerRole.NODE:
                self._by_node[remote.node] = conn
                self._abandon_dials(remote.node, keep=0)
        else:
            self._clients.add(conn.conn_id)
            conn.decoder.defer_batches = True
        conn.decoder.finish_handshake(allowed_kinds(local, remote))
        self._events.append(
            Connected(conn.conn_id, remote, remote.role == PeerRole.CLIENT and not conn.peer_may_be_node())
        )

    # -- receiving -------------------------------------------------------------------------------------------------

    def _receive(self, conn: Connection) -> None:
        try:
            count = conn.socket.recv_into(self._buffer)
        except BlockingIOError:
            return
        except OSError as error:
            self._drop(conn, error.strerror or str(error))
            return
        if count:
            self._on_data(conn, self._view[:count])
        else:
            self._drop(conn, "the other side closed it")

    def _on_data(self, conn: Connection, received: bytes | memoryview) -> None:
        """Bytes have come."""
        try:
            if conn.established:
                frames = conn.decoder.feed(received) if conn.tls is None else conn.decode_frames(received)
                for kind, payload in frames:
                    self._events.append(Frame(conn.conn_id, kind, payload))
                if not frames:
                    self.large_frame_at = self._now
                    self._events.append(PartialFrame(conn.conn_id))
            else:
                self._on_handshake_data(conn, received)
        except Malformed as error:
            self._drop(conn, str(error))

    def _on_handshake_data(self, conn: Connection, received: bytes | memoryview) -> None:
        """Bytes of a handshake; frames may stand right behind its last one."""
        tls = conn.tls
        was_established = tls is None or tls.established
        try:
            frames = conn.decode_frames(received)
        finally:
            if tls is not None:  # TLS has things of its own to say, also at a bad end
                conn.try_flush()
        if tls is not None and conn.outbound and tls.established and not was_established:
            self._enqueue_frame(conn, FrameKind.HELLO, encode_hello(replace(self._hello(), expected_node=conn.node)))
        for kind, payload in frames:
            self._on_handshake_frame(conn, kind, payload)
            if conn.established:
                self._events += [Frame(conn.conn_id, *frame) for frame in conn.decoder.feed(b"")]

    # -- sending ---------------------------------------------------------------------------------------------------

    def send(self, conn_id: int, kind: int, payload: Any) -> bool:
        """Keep a frame for the next `flush`; False if it is lost: the link is gone, or goes now, or is full (4)."""
        conn = self._connections.get(conn_id)
        if (
            conn is None
            or not conn.established
            or (conn.write_events and conn.is_full() and self._should_discard(conn, kind))
        ):
            return False
        if kind == HEARTBEAT and payload and (reason := reason_to_close(payload, is_unacknowledged(conn.socket))):
            self._drop(conn, reason)
            return False
        try:
            for frame in encode_frames(kind, payload):
                conn.enqueue(frame)
        except ValueError as error:
            self._drop(conn, str(error))
            return False
        self._dirty[conn] = None
        return True

    def _should_discard(self, conn: Connection, kind: int) -> bool:
        """Whether a full link does not even keep this: Raft sends again, and who takes nothing needs nothing."""
        if self._now - conn.last_sent_at < SEND_STALL_SECONDS:
            return kind == FrameKind.RAFT
        self._drop(conn, f"its outbox is full: the other side has taken nothing for {SEND_STALL_SECONDS:g} s")
        return True

    def flush(self, now: float) -> None:
        """Give what was kept to the kernel, as far as it takes it; the rest follows by `poll`."""
        self._now, dirty, self._dirty = now, self._dirty, {}
        for conn in dirty:
            if conn.socket is not None and (not conn.write_events or conn.is_full()):  # it may have become full
                self._write(conn)
            elif conn.write_events:
                self._report_unsent(conn)

    def disconnect(self, conn_id: int) -> None:
        """Close a link; LinkDown follows."""
        if (conn := self._connections.get(conn_id)) is not None:
            self._drop(conn, "we hung up")

    def _enqueue_frame(self, conn: Connection, kind: int, payload: Any) -> None:
        conn.enqueue(encode_frame(kind, payload))
        self._dirty[conn] = None

    def _write(self, conn: Connection) -> None:
        """Send once; wait for room if something is left."""
        if conn.outbox_bytes > RECEIVED_BYTES_MAX:
            self.large_frame_at = self._now
        try:
            has_more = conn.write(self._now)
        except OSError as error:
            self._drop(conn, error.strerror or str(error))
            return
        if has_more or conn.write_events:
            write_events = 0 if not has_more else WRITE if conn.node == 0 and conn.is_full() else READ | WRITE
            if write_events != conn.write_events:
                conn.write_events = write_events
                self._poller.modify(conn.socket, write_events or READ, conn)
            self._report_unsent(conn)

    def _report_unsent(self, conn: Connection) -> None:
        size = conn.unsent_bytes()
        if conn.established and (size or conn.reported_backlog):
            conn.reported_backlog = size
            self._events.append(SendBacklog(conn.conn_id, size, conn.last_sent_at))

    # -- the end ---------------------------------------------------------------------------------------------------

    def _drop(self, conn: Connection, reason: str) -> None:
        """Close a link and tell it; one that is being dialled goes on to its next place."""
        conn_id, node, up, self.last_error = conn.conn_id, conn.node, conn.established, reason
        self._log("link closed", link=conn_id, node=node, up=up, why=reason)
        self._remove(conn)
        if up:
            self._events.append(Disconnected(conn_id, node))
        elif conn.endpoints and node not in self._by_node:
            retry = self._connections[conn_id] = self._handshaking[conn_id] = Connection(conn_id, node, True, 0.0)
            retry.endpoints = conn.endpoints
            self._connect(retry, reason)
        elif conn.outbound and node not in self._by_node:
            self._events.append(Disconnected(-1, node))

    def _remove(self, conn: Connection) -> None:
        sock, conn.socket, conn.established = conn.socket, None, False
        self._connections.pop(conn.conn_id, None)
        self._handshaking.pop(conn.conn_id, None)
        self._clients.discard(conn.conn_id)
        if self._by_node.get(conn.node) is conn:
            del self._by_node[conn.node]
        if sock is not None:
            self._poller.unregister(sock)
            sock.close()
