"""All connections of a process behind one selector, whose descriptor a driver waits on.

The transport listens, dials, performs handshakes and buffers outgoing frames. Its caller interprets the frames and
decides when to dial again.

    transport = Transport(get_hello)
    address = transport.listen("127.0.0.1:0")          # nodes only
    transport.dial(2, "127.0.0.1:7402", now)           # Connected follows, or Disconnected(-1, 2) and `last_error`
    events = transport.poll(now, timeout)              # Connected, Disconnected, Frame, PartialFrame, SendBacklog
    transport.send(conn_id, FrameKind.REQUESTS, rows)  # encodes and buffers
    transport.flush(now)                               # one write per connection
"""

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from os import PathLike
from typing import TYPE_CHECKING, Any, Final

from argosy.node.base.codec import encode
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
from argosy.node.protocol.messages import OVERLOADED
from argosy.node.transport.heartbeat import reason_to_close
from argosy.node.transport.local_socket import LocalListener, connect_local, describe_peer
from argosy.node.transport.readiness import READ, WRITE
from argosy.node.transport.sockets import (
    Endpoint,
    Listener,
    Poller,
    connect_error,
    is_unacknowledged,
    open_listening_socket,
    resolve_address,
    resolve_blocking,
    start_connect,
)
lazy from argosy.node.transport.accounts import account_refusal
lazy from argosy.node.transport.address import is_ip_literal
lazy from argosy.node.transport.connection import TRUST_CHECK_SECONDS, Connection, distrusted
lazy from argosy.node.transport.descriptor_limits import descriptor_budget
lazy from argosy.node.transport.frame import encode_frame
lazy from argosy.node.transport.handshake import (
    ALREADY_CONNECTED_MESSAGE,
    NOT_A_NODE_MESSAGE,
    STARTING_MESSAGE,
    allowed_kinds,
    check_handshake,
    decode_hello,
    encode_hello,
    is_misdirected,
    negotiate,
    prefer_new_connection,
)
lazy from argosy.node.transport.input_budget import InputBudget
lazy from argosy.node.transport.large_messages import LargeMessageQueue

if TYPE_CHECKING:  # A process without TLS does not load OpenSSL.
    from argosy.node.transport.tls import TlsContexts

RECEIVED_BYTES_MAX: Final = 256 << 10  # The limit of one recv call.
REFUSAL_LOG_INTERVAL_SECONDS: Final = 10.0  # The minimum time between log lines about surplus clients.
ResolveFunction = Callable[[str, Callable[[list[Endpoint] | str], None]], None]


class Transport:
    """All connections of one process.

    1. A connection id is never reused. Its events are Connected, then frames, then Disconnected.
    2. Two nodes have one connection. If both dial at once, both keep the same one.
    3. Malformed input closes only the connection on which it arrived.
    4. A connection with more than OUTBOX_BYTES_MAX unsent is full. A client's requests are then not read and Raft
       messages are dropped, so the backlog grows only by replies to earlier requests. A full connection is closed if
       the peer reads nothing for SEND_STALL_SECONDS.
    5. Only one thread at a time may use the transport, except for `wake` and `wait`.
    6. Clients and incoming handshakes never take the descriptors that are reserved for the node
       (node/transport/descriptor_limits.py).
    7. With an `input_budget`, a client's incomplete message that does not fit waits, or is skipped and rejected.
    8. A connection is not used for longer than TRUST_CHECK_SECONDS after the removal of its peer's authority.
    """

    def __init__(
        self,
        hello: Callable[[], Hello],
        tls: "TlsContexts | None" = None,
        resolve: ResolveFunction = resolve_blocking,
        log: Callable[..., None] = lambda event, **fields: None,
    ) -> None:
        """Create a transport that introduces itself with the result of `hello`.

        `resolve` looks up host names. An event loop should pass a non-blocking one (node/transport/resolver.py).
        `log(event, **fields)` receives events for operators, which never contain secrets.
        """
        self._hello = hello
        self.tls = tls
        self._resolve = resolve
        self._log = log
        self._poller = Poller()
        self.wake, self.wait, self.watch = self._poller.wake, self._poller.wait, self._poller.watch
        self.unwatch = self._poller.unwatch
        self.prefetch = self._poller.prefetch
        self._connections: dict[int, Connection] = {}
        self.connection_ids = self._connections.keys()  # This view follows all changes.
        self._handshaking: dict[int, Connection] = {}
        self._by_node: dict[int, Connection] = {}
        self._clients: set[int] = set()
        self._refusal_logged_at = float("-inf")
        self._dirty: dict[Connection, None] = {}  # The connections with new frames for `flush`.
        self._events: list[Any] = []
        self._resolved: deque[tuple[int, list[Endpoint] | str]] = deque()
        self._last_conn_id = 0
        self._buffer = bytearray(RECEIVED_BYTES_MAX)
        self._view = memoryview(self._buffer)
        self._listener: Listener | None = None
        self._allowed_accounts: tuple[int, ...] = ()
        self._local_listener: Listener | None = None
        self._listeners: list[Listener] = []  # Those of the two that exist.
        self._now = 0.0
        self._trust_check_at = 0.0
        self.large_frame_at = float("-inf")  # The last time at which a large frame was being sent or received.
        self.last_error = ""
        self.input_budget: InputBudget | None = None
        self.foreign_hello: Hello | None = None  # The Hello of the last dialer from another cluster.

    # -- driver interface --------------------------------------------------------------------------------------------

    def fileno(self) -> int:
        """Return a descriptor that is readable when `poll` has work."""
        return self._poller.descriptor

    @property
    def wake_at(self) -> float:
        """The time at which `poll` is due even if no socket is ready: 0 for at once, or inf for never."""
        if self._events or self._resolved:
            return 0.0
        earliest = float("inf")
        for listener in self._listeners:
            if listener.paused_until < earliest:
                earliest = listener.paused_until
        for conn in self._handshaking.values():
            earliest = min(earliest, conn.deadline)
        return earliest

    def poll(self, now: float, timeout: float = 0.0) -> list[Any]:
        """Return the pending events, waiting up to `timeout` if there are none. `now` is the node's clock."""
        self._now = now
        if self.tls is not None and now >= self._trust_check_at:
            self._drop_distrusted(self.tls)
        for conn, mask in self._poller.select(0.0 if self._events or self._resolved else timeout):
            if callable(conn):
                conn()
            elif conn.socket is None:
                pass  # An earlier event of this poll closed the connection.
            elif conn.connecting:
                self._on_connected(conn)
            else:
                if mask & WRITE:
                    self._write(conn)
                if mask & READ and conn.socket is not None:
                    self._receive(conn)
        if self.input_budget is not None and self.input_budget.waiting:
            self._resume_input(self.input_budget)
        while self._resolved:
            self._on_resolved(*self._resolved.popleft())
        if self._handshaking:
            self._expire_handshakes(now)
        for listener in self._listeners:
            if now >= listener.paused_until:
                listener.resume()
        events, self._events = self._events, []
        return events

    def peer_certificate(self, conn_id: int) -> bytes | None:
        """Return the peer's DER certificate, or None without TLS or if the connection is closed."""
        conn = self._connections.get(conn_id)
        return None if conn is None or conn.tls is None else conn.tls.peer_certificate()

    @property
    def has_clients(self) -> bool:
        """Whether a client is connected, or a handshake is in progress."""
        return bool(self._clients or self._handshaking)

    def disconnect_all(self) -> None:
        """Close all connections and stop listening, so that peers learn at once that no reply will come."""
        for conn in list(self._connections.values()):
            self._remove(conn)
        self._listener = self._local_listener = None
        while self._listeners:
            self._listeners.pop().close()

    def close(self) -> None:
        """Close everything and discard pending events."""
        self.disconnect_all()
        self._poller.close()
        self._events.clear()

    # -- listening -------------------------------------------------------------------------------------------------

    def listen(self, address: str, insecure: bool = False, allowed_accounts: tuple[int, ...] = ()) -> str:
        """Listen at an address, and return it with the actual port. Raises `AddressError`.

        An address that other machines can reach requires TLS or `insecure`. Without TLS, the peers on this machine must
        run under this process's account, under root, or under one of the `allowed_accounts`.
        """
        assert self._listener is None, "already listening"
        self._allowed_accounts = allowed_accounts
        sock = open_listening_socket(address, self.tls is not None or insecure)
        self._listener = Listener(sock, self._poller, lambda: self._accept(self._listener))
        self._listeners.append(self._listener)
        return self._listener.address

    def listen_local(self, directory: PathLike[str], as_file: bool) -> None:
        """Listen on the Unix socket of a locked data directory (node/transport/local_socket.py). Raises `OSError`.

        Its peers use no TLS, and have only the rights of a client.
        """
        assert self._local_listener is None, "already listening"
        self._local_listener = LocalListener(
            directory, as_file, self._poller, lambda: self._accept(self._local_listener)
        )
        self._listeners.append(self._local_listener)

    def _accept(self, listener: Listener | None) -> None:
        assert listener is not None, "not listening"
        limit = descriptor_budget().handshakes_max(len(self._clients))
        incoming = deque([conn for conn in self._handshaking.values() if not conn.outbound])
        # Accepting only a part of the limit at once gives each new connection some polls in which to send its Hello.
        for sock in listener.accept(self._now, self._log, max(1, limit // 4)):
            if len(incoming) >= limit:
                self._drop(incoming.popleft(), f"{limit} handshakes are in progress, so the oldest was closed")
            conn = self._new_connection(0, outbound=False)
            incoming.append(conn)
            conn.socket = sock
            conn.is_local_client = listener is self._local_listener
            if self.tls is not None and not conn.is_local_client:
                conn.tls = self.tls.new_pipe(server_side=True)
            self._poller.register(sock, READ, conn)

    # -- dialing -----------------------------------------------------------------------------------------------------

    def dial(self, node: int, address: str, now: float) -> int:
        """Start connecting to `node` (any node if 0 or less) at an address, and return the connection id.

        Connected follows, or Disconnected(-1, node). If the node has accepted an earlier dial and is slow to finish
        its handshake, that dial stands in for this one, because a second handshake would only slow the node further.
        """
        self._now = now
        if node > 0:
            for other in self._handshaking.values():
                if (other.node, other.address) == (node, address) and not other.connecting and now < other.deadline:
                    return other.conn_id
            self._abandon_dials(node, keep=1)
        conn = self._new_connection(node, outbound=True)
        conn.address = address

        def resolved(endpoints: list[Endpoint] | str) -> None:
            self._resolved.append((conn.conn_id, endpoints))
            self.wake()

        host = address.rpartition(":")[0].strip("[]")
        if is_ip_literal(host):
            self._on_resolved(conn.conn_id, resolve_address(address))
        else:
            self._resolve(address, resolved)
        return conn.conn_id

    def dial_local(self, node: int, directory: PathLike[str], now: float) -> None:
        """Connect to the node of a data directory through its Unix socket. The events are those of `dial`."""
        assert self.tls is None, "the socket of a data directory has no TLS"
        self._now = now
        conn = self._new_connection(node, outbound=True)
        try:
            conn.socket = connect_local(directory)
        except OSError as error:
            self._drop(conn, error.strerror or str(error))
            return
        self._poller.register(conn.socket, WRITE, conn)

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
            return  # The dial ended before the lookup finished.
        if isinstance(endpoints, str):
            self._drop(conn, endpoints)
        else:
            conn.endpoints = endpoints
            self._connect(conn, "no address")

    def _connect(self, conn: Connection, reason: str) -> None:
        """Dial the next endpoint of a connection. With several endpoints, each gets only a share of the timeout."""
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
            conn.tls = self.tls.new_pipe(server_side=False)
            self._on_data(conn, b"")  # The dialer starts the TLS handshake.

    def _expire_handshakes(self, now: float) -> None:
        for conn in [conn for conn in self._handshaking.values() if conn.deadline <= now]:
            self._drop(conn, "handshake timed out")

    # -- handshake -------------------------------------------------------------------------------------------------

    def _on_handshake_frame(self, conn: Connection, kind: int, payload: Any) -> None:
        """Handle the first frame of a connection, and establish or refuse it."""
        if kind == FrameKind.REFUSED:
            self._drop(conn, f"refused: {payload}" if type(payload) is str else "refused")
            return
        remote, local = decode_hello(payload), self._hello()
        if remote is None:
            raise Malformed("malformed handshake")
        # A node also checks the peers that it dials, because any account can listen on the port of a stopped node.
        is_anonymous = self._listener is not None and conn.tls is None and not conn.is_local_client
        if is_anonymous and (refusal := account_refusal(conn.socket, self._allowed_accounts)):
            self._refuse(conn, refusal)
            return
        reason = check_handshake(local, remote, conn.outbound, conn.node) or self._admit_peer(conn, local, remote)
        if reason is None:
            if not conn.outbound:
                self._enqueue_frame(conn, FrameKind.WELCOME, encode_hello(local))
            self._establish(conn, local, remote)
            return
        if not conn.outbound:
            if remote.role == PeerRole.NODE and remote.cluster != local.cluster:
                self.foreign_hello = remote
            elif is_misdirected(local, remote) and remote.node not in self._by_node and conn.peer_may_be_node():
                self.dial(remote.node, remote.address, self._now)
        self._refuse(conn, reason)

    def _refuse(self, conn: Connection, reason: str) -> None:
        if not conn.outbound:
            self._enqueue_frame(conn, FrameKind.REFUSED, reason)
            conn.try_flush()
        self._drop(conn, reason)

    def _admit_peer(self, conn: Connection, local: Hello, remote: Hello) -> str | None:
        """Admit a peer with a valid handshake, in place of its older connection, or return why it is refused."""
        if remote.role == PeerRole.CLIENT:
            return self._refuse_surplus_client(local.node)
        if not conn.peer_may_be_node():
            return NOT_A_NODE_MESSAGE
        if local.role == PeerRole.NODE and not self._resolve_duplicate(conn, local.node, remote):
            return ALREADY_CONNECTED_MESSAGE
        return None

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
        """Return whether to keep a new connection to a node. If so, close any existing connection to that node."""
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
        conn.large = LargeMessageQueue()
        user = conn.client_user() if remote.role == PeerRole.CLIENT else ""
        key_id = conn.tls.peer_key_id() if user and conn.tls is not None else ""
        peer = describe_peer(conn.socket) if remote.role == PeerRole.CLIENT and conn.socket is not None else ""
        self._events.append(Connected(conn.conn_id, remote, user, negotiate(local, remote), key_id, peer))

    # -- receiving -------------------------------------------------------------------------------------------------

    def _receive(self, conn: Connection) -> None:
        budget = None if conn.node else self.input_budget
        if budget is not None and (budget.total or conn.decoder.fragments) and not self._may_read(conn, budget):
            budget.waiting.add(conn.conn_id)
            self._watch(conn, conn.write_events, True)
            return
        try:
            count = conn.socket.recv_into(self._buffer)
        except BlockingIOError:
            return
        except OSError as error:
            self._drop(conn, error.strerror or str(error))
            return
        if count:
            self._on_data(conn, self._view[:count])
            if budget is not None and conn.conn_id in self._clients:
                budget.update(conn.conn_id, conn.decoder.buffered_bytes(), self._now)
                while conn.decoder.skipped:
                    self.send(conn.conn_id, FrameKind.REPLIES, ((conn.decoder.skipped.pop(), encode(OVERLOADED)),))
        else:
            self._drop(conn, "the other side closed it")

    def _may_read(self, conn: Connection, budget: InputBudget) -> bool:
        """Return whether a client may be read now. Skip its large request if there is no room for that."""
        if not budget.fits(conn.conn_id):
            self._drop_stalled(budget)
        fits, decoder = budget.fits(conn.conn_id), conn.decoder
        if decoder.fragments and (not fits or budget.is_busy()):
            decoder.skip_request()
        return fits or decoder.skipping is not None

    def _drop_stalled(self, budget: InputBudget) -> None:
        stalled = budget.stalled(self._now)
        if stalled is not None:
            self._drop(self._connections[stalled], "its incomplete request has held up those of other clients")

    def _resume_input(self, budget: InputBudget) -> None:
        """Read the clients again whose turn has come."""
        self._drop_stalled(budget)
        for conn_id in budget.take_resumed():
            conn = self._connections[conn_id]
            self._watch(conn, conn.write_events, False)

    def _watch(self, conn: Connection, write_events: int, is_paused: bool) -> None:
        """Change the events for which the selector watches a connected socket."""
        before = _events_of(conn)
        conn.write_events, conn.is_paused = write_events, is_paused
        after = _events_of(conn)
        if before and after:
            self._poller.modify(conn.socket, after, conn)
        elif after:
            self._poller.register(conn.socket, after, conn)
        elif before:
            self._poller.unregister(conn.socket)

    def _on_data(self, conn: Connection, received: bytes | memoryview) -> None:
        """Decode received bytes into events, and close the connection if they are malformed."""
        try:
            if conn.established:
                frames = conn.decoder.feed(received) if conn.tls is None else conn.decode_frames(received)
                for kind, payload in frames:
                    self._events.append(Frame(conn.conn_id, kind, payload))
                if not frames or conn.decoder.fragments:
                    self.large_frame_at = self._now
                    self._events.append(PartialFrame(conn.conn_id))
            else:
                self._on_handshake_data(conn, received)
        except Malformed as error:
            self._drop(conn, str(error))

    def _on_handshake_data(self, conn: Connection, received: bytes | memoryview) -> None:
        """Handle bytes received during the handshake. Ordinary frames may directly follow its last frame."""
        tls = conn.tls
        was_established = tls is None or tls.established
        try:
            frames = conn.decode_frames(received)
        finally:
            if tls is not None:  # TLS has its own handshake bytes to send, or an alert after a failure.
                conn.try_flush()
        if tls is not None and conn.outbound and tls.established and not was_established:
            self._enqueue_frame(conn, FrameKind.HELLO, encode_hello(replace(self._hello(), expected_node=conn.node)))
        for kind, payload in frames:
            self._on_handshake_frame(conn, kind, payload)
            if conn.established:
                self._events += [Frame(conn.conn_id, *frame) for frame in conn.decoder.feed(b"")]

    # -- sending ---------------------------------------------------------------------------------------------------

    def send(self, conn_id: int, kind: int, payload: Any) -> bool:
        """Buffer a frame for the next `flush`. Returns False if it is dropped for a closed or full connection."""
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
            rest = payload if conn.large is None else conn.large.divert(kind, payload)
            if rest is not None:
                conn.enqueue_payload(kind, rest)
        except ValueError as error:
            self._drop(conn, str(error))
            return False
        self._dirty[conn] = None
        return True

    def _should_discard(self, conn: Connection, kind: int) -> bool:
        """Return whether a full connection drops this frame.

        Raft frames are dropped, because Raft sends them again. If the peer has stopped reading, the connection is
        closed.
        """
        if self._now - conn.last_sent_at < SEND_STALL_SECONDS:
            return kind == FrameKind.RAFT
        self._drop(conn, f"the send buffer is full and the peer has read nothing for {SEND_STALL_SECONDS:g} s")
        return True

    def flush(self, now: float) -> None:
        """Write the buffered frames as far as the kernel accepts them. Later polls write the rest."""
        self._now, dirty, self._dirty = now, self._dirty, {}
        if self.tls is not None and now >= self._trust_check_at:  # An idle client sends before it polls.
            self._drop_distrusted(self.tls)
        for conn in dirty:
            # A connection that became full may need other events.
            if conn.socket is not None and (not conn.write_events or conn.is_full()):
                self._write(conn)
            elif conn.write_events:
                self._report_unsent(conn)

    def disconnect(self, conn_id: int) -> None:
        """Close a connection. Disconnected follows."""
        if (conn := self._connections.get(conn_id)) is not None:
            self._drop(conn, "closed by this side")

    def _enqueue_frame(self, conn: Connection, kind: int, payload: Any) -> None:
        conn.enqueue(encode_frame(kind, payload))
        self._dirty[conn] = None

    def _write(self, conn: Connection) -> None:
        """Write once, and wait for the socket to become writable if bytes remain."""
        if conn.outbox_bytes > RECEIVED_BYTES_MAX or (conn.large is not None and conn.large.size):
            self.large_frame_at = self._now
        try:
            has_more = conn.write(self._now)
        except OSError as error:
            self._drop(conn, error.strerror or str(error))
            return
        if has_more or conn.write_events:
            write_events = 0 if not has_more else WRITE if conn.node == 0 and conn.is_full() else READ | WRITE
            if write_events != conn.write_events:
                self._watch(conn, write_events, conn.is_paused)
            self._report_unsent(conn)

    def _report_unsent(self, conn: Connection) -> None:
        size = conn.unsent_bytes()
        if conn.established and (size or conn.reported_backlog):
            conn.reported_backlog = size
            self._events.append(SendBacklog(conn.conn_id, size, conn.last_sent_at))

    # -- closing -----------------------------------------------------------------------------------------------------

    def _drop_distrusted(self, contexts: "TlsContexts") -> None:
        self._trust_check_at = self._now + TRUST_CHECK_SECONDS
        for conn in distrusted(self._connections.values(), contexts):
            self._drop(conn, "the authority of the peer's certificate was removed from ca.crt")

    def _drop(self, conn: Connection, reason: str) -> None:
        """Close a connection and report it. A failed dial continues with its next endpoint, if it has one."""
        conn_id, node, up, self.last_error = conn.conn_id, conn.node, conn.established, reason
        self._log("link closed", link=conn_id, node=node, up=up, why=reason)
        self._remove(conn)
        if up:
            self._events.append(Disconnected(conn_id, node))
        elif conn.endpoints and node not in self._by_node:
            retry = self._connections[conn_id] = self._handshaking[conn_id] = Connection(conn_id, node, True, 0.0)
            retry.address, retry.endpoints = conn.address, conn.endpoints
            self._connect(retry, reason)
        elif conn.outbound and node not in self._by_node:
            # A node that is starting will soon serve a client, but it is not the peer that another node has dialed.
            is_early = reason.endswith(STARTING_MESSAGE) and self._hello().role == PeerRole.CLIENT
            rejected = not conn.connecting and self._now < conn.deadline and not is_early
            self._events.append(Disconnected(-1, node, rejected))

    def _remove(self, conn: Connection) -> None:
        sock, conn.socket, conn.established = conn.socket, None, False
        self._connections.pop(conn.conn_id, None)
        self._handshaking.pop(conn.conn_id, None)
        self._clients.discard(conn.conn_id)
        if self._by_node.get(conn.node) is conn:
            del self._by_node[conn.node]
        if self.input_budget is not None:
            self.input_budget.remove(conn.conn_id, self._now)
        if sock is not None:
            if _events_of(conn):
                self._poller.unregister(sock)
            sock.close()


def _events_of(conn: Connection) -> int:
    """Return the events that a connected socket waits for. With 0, it is not registered with the selector."""
    return conn.write_events & WRITE if conn.is_paused else conn.write_events or READ
