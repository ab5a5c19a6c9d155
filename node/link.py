"""Links: every socket of a process behind one selector, whose descriptor a driver waits for.

Owns listening, dialling, handshakes, outgoing bytes. Does not own what frames mean or when to dial again.

    links = Links(host.hello)                   # a client: Links(lambda: Hello(Role.CLIENT, b"", 0, 0, "", ()))
    address = links.listen("127.0.0.1:0")       # nodes only
    links.dial(2, "127.0.0.1:7402", now)        # then LinkUp(link, hello), or LinkDown(-1, 2) and `links.trouble`
    for event in links.poll(now, seconds): …    # LinkUp, LinkDown, Frame, Receiving, Unsent
    links.send(link, Kind.REQUESTS, rows)       # encoded at once, kept
    links.flush(now)                            # one send for each link
Read next: node/drivers/engine.py, node/connection.py, node/sockets.py.
"""

from collections import deque
from collections.abc import Callable
from dataclasses import replace
from typing import Any, Final

from node.address import is_literal
from node.config import LINK_HANDSHAKE_SECONDS, LINK_STUCK_SECONDS
from node.connection import Connection
from node.descriptors import descriptor_budget
from node.errors import Malformed
from node.frame import encode_frame, encode_frames
from node.handshake import NO_NODE, SEVERAL, hello_row, is_astray, judge, kinds_from, newer_stays, read_hello
from node.heartbeat import reason_to_close
from node.ports import HEARTBEAT, Frame, Hello, Kind, LinkDown, LinkUp, Receiving, Role, Unsent
from node.sockets import (
    READ,
    WRITE,
    Listener,
    Place,
    Poller,
    connect_trouble,
    connecting,
    is_unacknowledged,
    look_up,
    resolve_here,
    tune,
)
from node.tls import Tls, TlsPipe

RECEIVED_BYTES_MAX: Final = 256 << 10  # one recv
REFUSAL_NOTE_SECONDS: Final = 10.0  # between two log lines about surplus clients
Resolve = Callable[[str, Callable[[list[Place] | str], None]], None]


class Links:
    """All links of one process.

    1. A link's number is never used twice. Its events are LinkUp, then Frames, then LinkDown.
    2. Between two nodes stands one link; if both dialled at once, both keep the same one.
    3. Bytes without sense close the link they came by, and nothing else.
    4. A link on which more waits than OUTBOX_BYTES_MAX is full: no client is heard on it, and Raft's messages are lost,
       so what waits grows by the answers to what was asked before. It is closed if its other side takes nothing.
    5. All of it belongs to one thread at a time, but `wake` and `wait`.
    6. Clients and incoming handshakes never take the descriptors that are reserved for the node (node/descriptors.py).
    """

    def __init__(
        self,
        hello: Callable[[], Hello],
        tls: Tls | None = None,
        resolve: Resolve = resolve_here,
        note: Callable[..., None] = lambda event, **facts: None,
    ) -> None:
        """`hello` says who we are; `resolve` looks names up (a loop must not wait for it: node/drivers/resolver.py);
        `note(event, **facts)` is told what an operator may want to read, never a secret."""
        self._hello = hello
        self.tls = tls
        self._resolve = resolve
        self._note = note
        self._poller = Poller()
        self.wake, self.wait, self.watch = self._poller.wake, self._poller.wait, self._poller.watch
        self.look = self._poller.look
        self._links: dict[int, Connection] = {}
        self._half_open: dict[int, Connection] = {}
        self._of_node: dict[int, Connection] = {}
        self._clients: set[int] = set()
        self._refusal_noted = float("-inf")
        self._dirty: dict[Connection, None] = {}  # in whose outboxes `flush` finds something new
        self._events: list[Any] = []
        self._resolved: deque[tuple[int, list[Place] | str]] = deque()
        self._numbers = 0
        self._buffer = bytearray(RECEIVED_BYTES_MAX)
        self._view = memoryview(self._buffer)
        self._listener: Listener | None = None
        self._now = 0.0
        self.large_frame_at = float("-inf")  # when a large frame was last being sent or received
        self.trouble = ""
        self.stranger: Hello | None = None  # the last node of another cluster that dialled us

    # -- for drivers -----------------------------------------------------------------------------------------------

    def fileno(self) -> int:
        """A descriptor that is readable when `poll` has something to do."""
        return self._poller.descriptor

    @property
    def wake_at(self) -> float:
        """When `poll` must be called next even if nothing is ready: now (0), at a handshake's deadline, or never."""
        if self._events or self._resolved:
            return 0.0
        first = float("inf") if self._listener is None else self._listener.deaf_until
        for link in self._half_open.values():
            first = min(first, link.deadline)
        return first

    def poll(self, now: float, seconds: float = 0.0) -> list[Any]:
        """What has happened; waits up to `seconds` for something if nothing has. `now` is the node's clock."""
        self._now = now
        for key, mask in self._poller.select(0.0 if self._events or self._resolved else seconds):
            link = key.data
            if type(link) is not Connection:
                link()
            elif link.socket is None:
                pass  # dropped by an earlier event of this poll
            elif link.connecting:
                self._on_connected(link)
            else:
                if mask & WRITE:
                    self._write(link)
                if mask & READ and link.socket is not None:
                    self._receive(link)
        while self._resolved:
            self._on_resolved(*self._resolved.popleft())
        if self._half_open:
            self._end_late(now)
        if self._listener is not None and now >= self._listener.deaf_until:
            self._listener.hear_again()
        events, self._events = self._events, []
        return events

    def shown(self, number: int) -> bytes | None:
        """The certificate of a link's other side; None without TLS, or if the link is gone."""
        link = self._links.get(number)
        return None if link is None or link.tls is None else link.tls.shown()

    def watched_ready(self) -> bool:
        """Whether a descriptor of `watch` was ready in a poll since the last call."""
        ready, self._poller.watched_ready = self._poller.watched_ready, False
        return ready

    def hang_up_all(self) -> None:
        """Close every link, and take no more: whoever waits for an answer hears at once that none comes."""
        for link in list(self._links.values()):
            self._forget(link)
        if self._listener is not None:
            self._listener.close()
            self._listener = None

    def close(self) -> None:
        """Close everything; nothing is told any more."""
        self.hang_up_all()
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
        most = descriptor_budget().handshakes_max(len(self._clients))
        incoming = deque([link for link in self._half_open.values() if not link.dialled])
        # Accepting only a part of the limit at once gives each newcomer some polls in which to send its Hello.
        for own in self._listener.accept(self._now, self._note, max(1, most // 4)):
            if len(incoming) >= most:
                self._drop(incoming.popleft(), f"{most} handshakes are under way; this is the oldest")
            link = self._new(0, dialled=False)
            incoming.append(link)
            link.socket = own
            tune(own)
            if self.tls is not None:
                link.tls = TlsPipe(self.tls.serving, serving=True)
            self._poller.register(own, READ, link)

    # -- dialling --------------------------------------------------------------------------------------------------

    def dial(self, node: int, address: str, now: float) -> int:
        """Make a link to an address where `node` is expected (0 or less: whoever answers); returns its number.

        LinkUp follows, or LinkDown(-1, node).
        """
        self._now = now
        if node > 0:
            self._abandon_dials(node, keep=1)
        link = self._new(node, dialled=True)

        def resolved(places: list[Place] | str) -> None:
            self._resolved.append((link.number, places))
            self.wake()

        host = address.rpartition(":")[0].strip("[]")
        if is_literal(host):
            self._on_resolved(link.number, look_up(address))
        else:
            self._resolve(address, resolved)
        return link.number

    def _abandon_dials(self, node: int, keep: int) -> None:
        """Close the dials to a node that still wait for TCP's handshake, except for the `keep` oldest.

        Otherwise an unreachable node would hold a descriptor for each repeated dial. The oldest runs to its deadline,
        which a slow network or a name with several addresses may need.
        """
        waiting = [link for link in self._half_open.values() if link.node == node and link.connecting]
        for link in waiting[keep:]:
            self._forget(link)

    def _new(self, node: int, dialled: bool) -> Connection:
        self._numbers += 1
        link = Connection(self._numbers, node, dialled, self._now + LINK_HANDSHAKE_SECONDS)
        self._links[link.number] = self._half_open[link.number] = link
        return link

    def _on_resolved(self, number: int, places: list[Place] | str) -> None:
        link = self._links.get(number)
        if link is None:
            return  # its deadline was sooner
        if isinstance(places, str):
            self._drop(link, places)
        else:
            link.places = places
            self._connect(link, "no address")

    def _connect(self, link: Connection, why: str) -> None:
        """Try the next place of a link that is being dialled; one of several has its share of the time, and no more."""
        while link.places:
            link.deadline = self._now + LINK_HANDSHAKE_SECONDS / len(link.places)
            place = link.places.pop(0)
            try:
                link.socket = connecting(place)
            except OSError as error:
                why = f"{place[1][0]}: {error.strerror or error}"
                continue
            self._poller.register(link.socket, WRITE, link)
            return
        self._drop(link, why)

    def _on_connected(self, link: Connection) -> None:
        why = connect_trouble(link.socket)
        if why:
            self._drop(link, why)
            return
        link.connecting = False
        self._poller.modify(link.socket, READ, link)
        if self.tls is None:
            self._say(link, Kind.HELLO, hello_row(replace(self._hello(), wanted=link.node)))
        else:
            link.tls = TlsPipe(self.tls.dialling, serving=False)
            self._take(link, b"")  # the first bytes of TLS are ours

    def _end_late(self, now: float) -> None:
        for link in [link for link in self._half_open.values() if link.deadline <= now]:
            self._drop(link, "no handshake in time")

    # -- handshake -------------------------------------------------------------------------------------------------

    def _greet(self, link: Connection, kind: int, payload: Any) -> None:
        """The first frame of a link."""
        if kind == Kind.REFUSED:
            self._drop(link, f"refused: {payload}" if type(payload) is str else "refused")
            return
        theirs, own = read_hello(payload), self._hello()
        if theirs is None:
            raise Malformed("a Hello of the wrong form")
        why = judge(own, theirs, link.dialled, link.node)
        if why is None and theirs.role == Role.NODE and not link.proves_node():
            why = NO_NODE
        if why is None and theirs.role == own.role == Role.NODE and not self._stays(link, own.node, theirs):
            why = SEVERAL
        if why is None and theirs.role == Role.CLIENT:
            why = self._refuse_surplus_client(own.node)
        if why is not None:
            if not link.dialled:
                if theirs.role == Role.NODE and theirs.cluster != own.cluster:
                    self.stranger = theirs
                elif is_astray(own, theirs) and theirs.node not in self._of_node and link.proves_node():
                    self.dial(theirs.node, theirs.address, self._now)
                self._say(link, Kind.REFUSED, why)
                link.farewell()
            self._drop(link, why)
            return
        if not link.dialled:
            self._say(link, Kind.WELCOME, hello_row(own))
        self._stand(link, own, theirs)

    def _refuse_surplus_client(self, node: int) -> str | None:
        """Return the reason to refuse one more client, or None if there is room for it."""
        budget = descriptor_budget()
        if len(self._clients) < budget.clients_max:
            return None
        why = budget.refusal(node)
        if self._now - self._refusal_noted >= REFUSAL_NOTE_SECONDS:
            self._refusal_noted = self._now
            self._note("client connection refused", why=why)
        return why

    def _stays(self, link: Connection, own: int, theirs: Hello) -> bool:
        """Whether a new link to a node stays beside the one that stands; the other one is dropped."""
        old = self._of_node.get(theirs.node)
        if old is None or old.hello is None:
            return True
        lives = (old.hello.life, old.dialled), (theirs.life, link.dialled)
        stays = newer_stays(own, theirs.node, *lives, self._now - old.since)
        if stays:
            self._drop(old, "a newer link took its place")
        return stays

    def _stand(self, link: Connection, own: Hello, theirs: Hello) -> None:
        del self._half_open[link.number]
        link.up, link.hello, link.since = True, theirs, self._now
        if theirs.role == Role.NODE:
            link.node = theirs.node
            if own.role == Role.NODE:
                self._of_node[theirs.node] = link
                self._abandon_dials(theirs.node, keep=0)
        else:
            self._clients.add(link.number)
            link.decoder.defers = True
        link.decoder.stand(kinds_from(own, theirs))
        self._events.append(LinkUp(link.number, theirs, theirs.role == Role.CLIENT and not link.proves_node()))

    # -- receiving -------------------------------------------------------------------------------------------------

    def _receive(self, link: Connection) -> None:
        try:
            count = link.socket.recv_into(self._buffer)
        except BlockingIOError:
            return
        except OSError as error:
            self._drop(link, error.strerror or str(error))
            return
        if count:
            self._take(link, self._view[:count])
        else:
            self._drop(link, "the other side closed it")

    def _take(self, link: Connection, received: bytes | memoryview) -> None:
        """Bytes have come."""
        try:
            if link.up:
                frames = link.decoder.feed(received) if link.tls is None else link.frames(received)
                for kind, payload in frames:
                    self._events.append(Frame(link.number, kind, payload))
                if not frames:
                    self.large_frame_at = self._now
                    self._events.append(Receiving(link.number))
            else:
                self._take_first(link, received)
        except Malformed as error:
            self._drop(link, str(error))

    def _take_first(self, link: Connection, received: bytes | memoryview) -> None:
        """Bytes of a handshake; frames may stand right behind its last one."""
        tls = link.tls
        before = tls is None or tls.established
        try:
            frames = link.frames(received)
        finally:
            if tls is not None:  # TLS has things of its own to say, also at a bad end
                link.farewell()
        if tls is not None and link.dialled and tls.established and not before:
            self._say(link, Kind.HELLO, hello_row(replace(self._hello(), wanted=link.node)))
        for kind, payload in frames:
            self._greet(link, kind, payload)
            if link.up:
                self._events += [Frame(link.number, *frame) for frame in link.decoder.feed(b"")]

    # -- sending ---------------------------------------------------------------------------------------------------

    def send(self, number: int, kind: int, payload: Any) -> bool:
        """Keep a frame for the next `flush`; False if it is lost: the link is gone, or goes now, or is full (4)."""
        link = self._links.get(number)
        if link is None or not link.up or (link.writing and link.full() and self._loses(link, kind)):
            return False
        if kind == HEARTBEAT and payload and (why := reason_to_close(payload, is_unacknowledged(link.socket))):
            self._drop(link, why)
            return False
        try:
            for frame in encode_frames(kind, payload):
                link.keep(frame)
        except ValueError as error:
            self._drop(link, str(error))
            return False
        self._dirty[link] = None
        return True

    def _loses(self, link: Connection, kind: int) -> bool:
        """Whether a full link does not even keep this: Raft sends again, and who takes nothing needs nothing."""
        if self._now - link.moved < LINK_STUCK_SECONDS:
            return kind == Kind.RAFT
        self._drop(link, f"its outbox is full: the other side has taken nothing for {LINK_STUCK_SECONDS:g} s")
        return True

    def flush(self, now: float) -> None:
        """Give what was kept to the kernel, as far as it takes it; the rest follows by `poll`."""
        self._now, dirty, self._dirty = now, self._dirty, {}
        for link in dirty:
            if link.socket is not None and (not link.writing or link.full()):  # it may have become full
                self._write(link)
            elif link.writing:
                self._report_unsent(link)

    def hang_up(self, number: int) -> None:
        """Close a link; LinkDown follows."""
        if (link := self._links.get(number)) is not None:
            self._drop(link, "we hung up")

    def _say(self, link: Connection, kind: int, payload: Any) -> None:
        link.keep(encode_frame(kind, payload))
        self._dirty[link] = None

    def _write(self, link: Connection) -> None:
        """Send once; wait for room if something is left."""
        if link.outbox_bytes > RECEIVED_BYTES_MAX:
            self.large_frame_at = self._now
        try:
            left = link.write(self._now)
        except OSError as error:
            self._drop(link, error.strerror or str(error))
            return
        if left or link.writing:
            writing = 0 if not left else WRITE if link.node == 0 and link.full() else READ | WRITE
            if writing != link.writing:
                link.writing = writing
                self._poller.modify(link.socket, writing or READ, link)
            self._report_unsent(link)

    def _report_unsent(self, link: Connection) -> None:
        size = link.unsent()
        if link.up and (size or link.reported):
            link.reported = size
            self._events.append(Unsent(link.number, size, link.moved))

    # -- the end ---------------------------------------------------------------------------------------------------

    def _drop(self, link: Connection, why: str) -> None:
        """Close a link and tell it; one that is being dialled goes on to its next place."""
        number, node, up, self.trouble = link.number, link.node, link.up, why
        self._note("link closed", link=number, node=node, up=up, why=why)
        self._forget(link)
        if up:
            self._events.append(LinkDown(number, node))
        elif link.places and node not in self._of_node:
            again = self._links[number] = self._half_open[number] = Connection(number, node, True, 0.0)
            again.places = link.places
            self._connect(again, why)
        elif link.dialled and node not in self._of_node:
            self._events.append(LinkDown(-1, node))

    def _forget(self, link: Connection) -> None:
        own, link.socket, link.up = link.socket, None, False
        self._links.pop(link.number, None)
        self._half_open.pop(link.number, None)
        self._clients.discard(link.number)
        if self._of_node.get(link.node) is link:
            del self._of_node[link.node]
        if own is not None:
            self._poller.unregister(own)
            own.close()
