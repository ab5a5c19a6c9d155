"""The state of one connection: its socket, frame decoder, outgoing buffers and TLS session."""

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Final, cast

from argosy.node.base.config import OUTBOX_BYTES_MAX
from argosy.node.base.errors import Malformed, VersionMismatch
from argosy.node.base.permissions import DIRECTORY_OWNER, NODE_CERTIFICATE
from argosy.node.protocol.events import FrameKind, Hello
from argosy.node.transport.frame import (
    FRAGMENT_BYTES,
    FrameDecoder,
    encode_fragment,
    encode_frame,
    encode_frames,
    encode_payload,
)
from argosy.node.transport.handshake import HELLO_BYTES_MAX
from argosy.node.transport.large_messages import LargeMessageQueue

if TYPE_CHECKING:
    from argosy.node.transport.tls import TlsContexts, TlsPipe

# OpenSSL's memory buffer never shrinks, so each connection would keep as much as the largest amount encrypted at once.
ENCRYPT_CHUNK_BYTES: Final = 256 << 10
TRUST_CHECK_SECONDS: Final = 1.0  # The time between checks for authorities that were removed from `ca.crt`.


class Connection:
    """One end of a connection.

    1. `established` means that the handshake is complete. `hello` is then the peer's Hello.
    2. `socket` is None before a dial has created it and after the connection is closed. No I/O happens then.
    3. Unencrypted frames wait in `outbox`. The unsent rest of an earlier write is in `backlog`, and is sent first.
    4. `large` is None during the handshake. Each write takes the whole outbox, and then one fragment from `large`.
    """

    __slots__ = (
        "_large_rest",
        "address",
        "backlog",
        "conn_id",
        "connecting",
        "deadline",
        "decoder",
        "endpoints",
        "established",
        "established_at",
        "hello",
        "is_local_client",
        "is_paused",
        "large",
        "last_sent_at",
        "node",
        "outbound",
        "outbox",
        "outbox_bytes",
        "reported_backlog",
        "socket",
        "tls",
        "write_events",
    )  # fmt: skip

    def __init__(self, conn_id: int, node: int, outbound: bool, deadline: float) -> None:
        self.conn_id = conn_id
        self.node = node
        self.outbound = outbound
        self.address = ""  # The address that was dialed.
        self.deadline = deadline
        self.socket: Any = None
        self.endpoints: list[tuple[int, Any]] = []
        self.connecting = outbound
        self.established = False
        self.established_at = 0.0
        self.hello: Hello | None = None
        self.tls: TlsPipe | None = None
        self.is_local_client = False  # The peer came through the Unix socket of the data directory.
        kinds = frozenset((FrameKind.WELCOME, FrameKind.REFUSED) if outbound else (FrameKind.HELLO,))
        self.decoder = FrameDecoder(kinds, HELLO_BYTES_MAX, single_frame=True)
        self.outbox: list[bytes] = []
        self.outbox_bytes = 0
        self.large: LargeMessageQueue | None = None
        self._large_rest: memoryview | None = None  # The unsent part of the first large message, once it is encoded.
        self.backlog: bytes | memoryview = b""
        self.write_events = 0  # The selector events to wait for while there are unsent bytes, or 0.
        self.is_paused = False  # The connection is not read, because it waits for the input budget.
        self.last_sent_at = 0.0  # The time at which the kernel last accepted bytes.
        self.reported_backlog = 0  # The size in the last `SendBacklog` event.

    def enqueue_payload(self, kind: int, payload: object) -> None:
        """Buffer a payload in as many frames as it needs. Raises `ValueError` if it is too large."""
        for frame in encode_frames(kind, payload):
            self.enqueue(frame)

    def enqueue(self, frame: bytes) -> None:
        """Append a frame to the outbox."""
        self.outbox.append(frame)
        self.outbox_bytes += len(frame)

    def is_full(self) -> bool:
        """Return whether the unsent bytes exceed OUTBOX_BYTES_MAX. Large messages to a node have their own limit."""
        large = 0 if self.large is None or self.node else self.large.size
        return self.outbox_bytes + len(self.backlog) + large > OUTBOX_BYTES_MAX

    def unsent_bytes(self) -> int:
        """Return the memory that unsent bytes occupy. A partly sent buffer counts in full, because it is kept whole."""
        backlog = self.backlog
        queued = self.outbox_bytes + (0 if self.large is None else self.large.size)
        return queued + len(cast(bytes, backlog.obj) if isinstance(backlog, memoryview) else backlog)

    def peer_may_be_node(self) -> bool:
        """Return whether the peer may act as a node, which requires TCP, and with TLS a node certificate."""
        return not self.is_local_client and (self.tls is None or self.tls.peer_is_node())

    def client_user(self) -> str:
        """Return the user that a client on this connection is, or an empty string if nothing identifies it."""
        if self.is_local_client:
            return DIRECTORY_OWNER
        if self.tls is None:
            return ""
        return NODE_CERTIFICATE if self.tls.peer_is_node() else self.tls.peer_user()

    def decode_frames(self, received: bytes | memoryview) -> list[tuple[int, Any]]:
        """Return the frames that these bytes complete.

        Raises `Malformed`. A dialer with another protocol version is first sent a refusal.
        """
        if self.tls is not None:
            received = self.tls.receive(received)
        try:
            return self.decoder.feed(received)
        except VersionMismatch as error:
            if not self.outbound:  # The dialer learns this side's version from the header of any frame.
                self.enqueue(encode_frame(FrameKind.REFUSED, str(error)))
                self.try_flush()
            raise

    def write(self, now: float) -> bool:
        """Write as much as the kernel accepts in one call, and return whether bytes remain. Raises `OSError`."""
        backlog = self.backlog
        if not backlog:
            backlog = self._next_bytes()
            if not backlog:
                return False
        try:
            sent = self.socket.send(backlog)
        except BlockingIOError:
            sent = 0
        if sent:
            self.last_sent_at = now
        if sent == len(backlog):
            self.backlog = b""
            return bool(self.outbox) or (self.large is not None and bool(self.large.messages))
        self.backlog = memoryview(backlog)[sent:]
        return True

    def _next_bytes(self) -> bytes:
        """Empty the outbox and return its bytes, encrypted if the connection uses TLS."""
        outbox, tls = self.outbox, self.tls
        if tls is not None and not tls.established:
            return tls.outgoing()
        if self.large is not None and self.large.messages:
            self._enqueue_fragments(self.large)
        plain = outbox[0] if len(outbox) == 1 else b"".join(outbox)
        outbox.clear()
        self.outbox_bytes = 0
        if tls is None:
            return plain
        parts = [tls.outgoing()]
        for start in range(0, len(plain), ENCRYPT_CHUNK_BYTES):
            tls.send(plain[start : start + ENCRYPT_CHUNK_BYTES])
            parts.append(tls.outgoing())
        return b"".join(parts)

    def _enqueue_fragments(self, large: LargeMessageQueue) -> None:
        """Move about one fragment's bytes of the large messages into the outbox."""
        limit = self.outbox_bytes + FRAGMENT_BYTES
        while large.messages and self.outbox_bytes < limit:
            kind, payload = large.first()
            frame, rest = encode_fragment(kind, self._large_rest or memoryview(encode_payload(kind, payload)))
            self.enqueue(frame)
            self._large_rest = rest or None
            if not rest:
                large.remove_first()

    def try_flush(self) -> None:
        """Try once to send the pending bytes, and ignore errors."""
        try:
            self.write(self.last_sent_at)
        except OSError, Malformed:
            pass


def distrusted(connections: Iterable[Connection], contexts: "TlsContexts") -> list[Connection]:
    """Return the connections that rest on an authority which has been removed from `ca.crt`."""
    inbound, outbound = contexts.server_context, contexts.client_context
    return [
        conn
        for conn in connections
        if conn.tls is not None and not conn.tls.is_trusted_by(outbound if conn.outbound else inbound)
    ]
