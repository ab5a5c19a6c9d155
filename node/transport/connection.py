"""One connection: a socket that is handed in, what came by it, what waits to leave it, and its TLS.

Owns the outbox and the decoder of one link. Does not own the selector, handshakes or events (node/transport/transport.py).
"""

from typing import Any, Final, cast

from argosy.node.base.config import OUTBOX_BYTES_MAX
from argosy.node.base.errors import Malformed, VersionMismatch
from argosy.node.protocol.events import FrameKind, Hello
from argosy.node.transport.frame import FrameDecoder, encode_frame
from argosy.node.transport.handshake import HELLO_BYTES_MAX
from argosy.node.transport.tls import TlsPipe

# OpenSSL's memory buffer never shrinks, so each connection would keep as much as the largest amount encrypted at once.
ENCRYPT_CHUNK_BYTES: Final = 256 << 10


class Connection:
    """One link's end.

    1. `up`: the handshake is done, and `hello` is what the other side said in it.
    2. `socket` is None before a dialled link has one and after the link is gone; nothing is read or written then.
    3. Plain frames wait in `outbox`; what the kernel did not take of an earlier send, in `backlog`, goes first.
    """

    __slots__ = (
        "backlog",
        "conn_id",
        "connecting",
        "deadline",
        "decoder",
        "endpoints",
        "established",
        "established_at",
        "hello",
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
        self.deadline = deadline
        self.socket: Any = None
        self.endpoints: list[tuple[int, Any]] = []
        self.connecting = outbound
        self.established = False
        self.established_at = 0.0
        self.hello: Hello | None = None
        self.tls: TlsPipe | None = None
        kinds = frozenset((FrameKind.WELCOME, FrameKind.REFUSED) if outbound else (FrameKind.HELLO,))
        self.decoder = FrameDecoder(kinds, HELLO_BYTES_MAX, single_frame=True)
        self.outbox: list[bytes] = []
        self.outbox_bytes = 0
        self.backlog: bytes | memoryview = b""
        self.write_events = 0  # the events that are waited for while the kernel has not taken all
        self.last_sent_at = 0.0  # when it last took something
        self.reported_backlog = 0  # the size in the last `Unsent` event

    def enqueue(self, frame: bytes) -> None:
        """Put a frame into the outbox."""
        self.outbox.append(frame)
        self.outbox_bytes += len(frame)

    def is_full(self) -> bool:
        """Whether as much waits as may."""
        return self.outbox_bytes + len(self.backlog) > OUTBOX_BYTES_MAX

    def unsent_bytes(self) -> int:
        """Return the memory that unsent bytes occupy. A partly sent buffer counts in full, because it is kept whole."""
        backlog = self.backlog
        return self.outbox_bytes + len(cast(bytes, backlog.obj) if isinstance(backlog, memoryview) else backlog)

    def peer_may_be_node(self) -> bool:
        """Whether the other side may be a node: where there is TLS, its certificate says so."""
        return self.tls is None or self.tls.peer_is_node()

    def decode_frames(self, received: bytes | memoryview) -> list[tuple[int, Any]]:
        """The frames that these bytes complete. Raises `Malformed`; who dialled with another version is told first."""
        if self.tls is not None:
            received = self.tls.receive(received)
        try:
            return self.decoder.feed(received)
        except VersionMismatch as error:
            if not self.outbound:  # the header of any frame of ours says it
                self.enqueue(encode_frame(FrameKind.REFUSED, str(error)))
                self.try_flush()
            raise

    def write(self, now: float) -> bool:
        """Send once as much as the kernel takes; whether something is left. Raises OSError."""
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
            return bool(self.outbox)
        self.backlog = memoryview(backlog)[sent:]
        return True

    def _next_bytes(self) -> bytes:
        """Everything in the outbox as the bytes that the socket shall carry."""
        outbox, tls = self.outbox, self.tls
        if tls is not None and not tls.established:
            return tls.outgoing()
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

    def try_flush(self) -> None:
        """A last try to send what waits; the connection is closed next."""
        try:
            self.write(self.last_sent_at)
        except (OSError, Malformed):
            pass
