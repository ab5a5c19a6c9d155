"""A client of a cluster: the calls of `argosy.connect` as flows of a `Client`, over sockets of this process.

Owns the connection, and the plain form: the calling threads wait for the sockets themselves, one of them for all
(node/drivers/blocking.py). Does not own the form for trio (argosy/runtime/trio.py), sockets (node/transport/transport.py) nor what a client
decides (txn/client/client.py). Read next: txn/client/client.py.
"""

import os
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from os import PathLike
from typing import Any

from argosy.api.sync import Database
from argosy.node.base.clock import Clock
from argosy.node.base.coroutine import Coro, DoneCallback, Send
from argosy.node.base.errors import AddressError, NodeError
from argosy.node.drivers.blocking import BlockingDriver
from argosy.node.drivers.event_loop import CLOSED_MESSAGE
from argosy.node.protocol.events import Connected, Disconnected, Hello, PeerRole
from argosy.node.transport import tls
from argosy.node.transport.address import parse_address_list
from argosy.node.transport.resolver import DnsResolver
from argosy.node.transport.transport import Transport
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.runtime.seeds import SeedCheck
from argosy.txn.client.client import SEED_NODE, Client
from argosy.txn.client.database import KvDatabase as Core
from argosy.txn.protocol.errors import Unavailable

CONNECT_TIMEOUT_SECONDS = 5.0  # for the first node to answer
ADMIN_TIMEOUT_SECONDS = 10.0  # for group 0's answer to an order or question
DIAL_FAILURES_MAX = 256
# as a link's trouble: all that is seen where one side uses TLS and the other not
CLOSED_BY_PEER = "the other side closed it"
StrPath = str | PathLike[str]


class ClusterConnection:
    """A client, its links and its clock. Not for two threads at once.

    1. Everything the client asks for is carried out in the step that it asked in.
    2. `nobody` holds from when every seed has refused until the first node answers.
    3. For plain threads it is moved as a node is (node/drivers/blocking.py:Drivable). `stopped`: a step did not come to
       its end, or it was closed.
    4. With several seeds, the client gets no link until they are known to lead to one cluster (argosy/runtime/seeds.py).
       If they do not, `nobody` holds and `conflict` names the clusters.
    """

    def __init__(
        self, addresses: str, tls_dir: StrPath | None, cert_name: str = "client", nearest: bool = False
    ) -> None:
        self._seeds = seeds = list(dict.fromkeys(parse_address_list(addresses)))
        contexts = None if tls_dir is None else tls.TlsContexts(tls_dir, cert_name)
        self.addresses = addresses
        self.clock = Clock()
        self._resolver = DnsResolver()
        self.client = Client(seeds, random.Random(os.urandom(16)).random)
        self.transport = Transport(self._hello, contexts, self._resolver, self._on_transport_event)
        self.core = Core(self.client.router, nearest=nearest)
        self.dial_failures: dict[int, str] = {}  # by link: why it failed before any node answered
        self._seed_check: SeedCheck | None = None
        self._needs_seed_check = len(seeds) > 1
        self._all_refused = False
        self._ever_connected = False
        self.stop_reason: str | None = None
        self.write_inline = False

    def _hello(self) -> Hello:
        """Name no cluster while seeds are being checked, so that a node of another cluster still answers."""
        hello = self.client.hello()
        return hello if self._seed_check is None else replace(hello, cluster=b"")

    def _on_transport_event(self, _event: str, why: str = "", link: int = 0, **_facts: Any) -> None:
        if not self._ever_connected and len(self.dial_failures) < DIAL_FAILURES_MAX:
            self.dial_failures[link] = why

    def step(self, events: Sequence[Any]) -> None:
        """Hand the client what happened, and do what it asks for."""
        now, links = self.clock.now(), self.transport
        if self._seed_check is not None:
            events = self._seed_check.filter(events, now)
            self._all_refused = self._seed_check.failed
            if self._seed_check.finished:
                self._seed_check = None
        elif not self._ever_connected and len(self._seeds) == 1:
            self._all_refused = self._all_refused or any(type(event) is Disconnected for event in events)
        if not self._ever_connected:
            self._ever_connected = any(type(event) is Connected for event in events)
        effects = self.client.step(now, events)
        for link, kind, payload in effects.sends:
            links.send(link, kind, payload)
        for node, address in effects.dials:
            if self._needs_seed_check and node == SEED_NODE:
                self._needs_seed_check, self._seed_check = False, SeedCheck(self._seeds, links, now)
            elif self._seed_check is None or self._seed_check.decided:
                links.dial(node, address, now)
        for link in effects.disconnects:
            links.disconnect(link)
        links.flush(now)

    @property
    def wake_at(self) -> float:
        """When the next step is due even if nothing happens."""
        wake_at = min(self.client.wake_at, self.transport.wake_at)
        return wake_at if self._seed_check is None else min(wake_at, self._seed_check.wake_at)

    @property
    def poll_timeout(self) -> float:
        """Seconds until then; 0 if it is due now."""
        return max(0.0, self.wake_at - self.clock.now())

    # -- for plain threads -------------------------------------------------------------------------------------------

    def spawn(self, coroutine: Coro[Any], done: DoneCallback) -> bool:
        """Run a flow from the next turn on."""
        self.client.start_task(coroutine, done)
        return True

    def try_read(self, now: float, instruction: Send) -> Any:
        """Nothing can be had at once."""

    def run_once(self, timeout: float = 0.0) -> bool:
        """Wait up to `seconds` for something to happen, and step. Raises `AddressError` if nobody is there at all."""
        patience = min(timeout, self.poll_timeout)
        if patience > 0.0 and self.stop_reason is None:
            self.transport.prefetch(patience)  # an interrupt here leaves all as it is
        events = self._guarded_step(lambda: self.transport.poll(self.clock.now()))
        if self.connect_failed:
            raise self.no_response_error()
        return bool(events)

    def run_without_poll(self) -> bool:
        """Send what has begun."""
        return bool(self._guarded_step(list))

    def _guarded_step(self, get_events: Callable[[], list[Any]]) -> list[Any]:
        if self.stop_reason is not None:
            raise NodeError(self.stop_reason)
        try:
            events = get_events()
            self.step(events)
        except BaseException as error:  # what is half done stays so
            self.stop_reason = f"this connection ended within a step: {error!r}; connect again"
            raise
        return events

    # -- what went wrong ---------------------------------------------------------------------------------------------

    @property
    def connect_failed(self) -> bool:
        """Has every address refused, and no node ever answered?"""
        return not self._ever_connected and self._all_refused

    @property
    def conflict(self) -> str | None:
        """The description of the clusters that the seeds lead to, if there are several."""
        return None if self._seed_check is None else self._seed_check.conflict

    def no_response_error(self) -> Exception:
        """What to raise when nothing came back from group 0."""
        if self.conflict is not None:
            return AddressError(self.conflict)
        if self._ever_connected:
            unreachable = ", ".join(f"node {node} at {address}" for node, address in self.client.unconnected_pd_nodes())
            return Unavailable(
                f"group 0 of the cluster at {self.addresses} does not answer: is a majority running? "
                f"{f'Not reached: {unreachable}. ' if unreachable else ''}If it never comes back, see `argosy recover`"
            )
        reason = self.transport.last_error or "silence"
        if reason == CLOSED_BY_PEER:
            with_tls = self.transport.tls is not None
            reason += "; maybe it uses no TLS" if with_tls else "; if it uses TLS, so must you: --tls-dir, or tls_dir=…"
        return AddressError(f"no node answers at {self.addresses}: {reason}")

    def admin_request(self, message: Any, timeout: float) -> Coro[Any]:
        """Group 0's answer. Raises `AddressError` if no node answers, `Unavailable` if group 0 does not."""
        reply = yield from self.core.router.call_pd(message, timeout)
        if reply is None:
            raise self.no_response_error()
        return reply

    def close(self) -> None:
        """End all links."""
        self.stop_reason = self.stop_reason or CLOSED_MESSAGE
        self.transport.close()
        self._resolver.close()


@contextmanager
def connect_blocking(addresses: str, tls_dir: StrPath | None = None, nearest: bool = False) -> Iterator[Database]:
    """The plain form. Raises `AddressError` if no node answers."""
    with open_connection(addresses, tls_dir, nearest=nearest) as (connection, driver):
        driver.run(connection.admin_request(GetTimestamps(1), CONNECT_TIMEOUT_SECONDS))
        yield Database(connection.core, driver)


@contextmanager
def open_connection(
    addresses: str, tls_dir: StrPath | None, cert_name: str = "client", nearest: bool = False
) -> Iterator[tuple[ClusterConnection, BlockingDriver]]:
    """A connection and what runs flows over it; nobody has been asked anything yet."""
    connection = ClusterConnection(addresses, tls_dir, cert_name, nearest)
    driver = BlockingDriver(connection)
    try:
        yield connection, driver
    finally:
        driver.close(connection.close)


def probe_node(address: str, tls_dir: StrPath | None, timeout: float) -> Hello | None:
    """What the node at an address says of itself; None if nobody answers in time."""
    peers = probe_nodes({SEED_NODE: address}, tls_dir, "node", timeout)
    return peers[0][0] if peers else None


def probe_nodes(
    addresses: Mapping[int, str], tls_dir: StrPath | None, cert_name: str, timeout: float
) -> list[tuple[Hello, bytes | None]]:
    """Dial these nodes at once: what those that answer in time say of themselves, and their certificates."""
    clock, resolver = Clock(), DnsResolver()
    contexts = None if tls_dir is None else tls.TlsContexts(tls_dir, cert_name)
    links = Transport(lambda: Hello(PeerRole.CLIENT, b"", 0, 0, "", ()), contexts, resolver)
    deadline, failed = clock.now() + timeout, 0
    peers: list[tuple[Hello, bytes | None]] = []
    try:
        for node, address in addresses.items():
            links.dial(node, address, clock.now())
        while len(peers) + failed < len(addresses) and (left := deadline - clock.now()) > 0:
            events = links.poll(clock.now(), left)
            peers += [
                (event.hello, links.peer_certificate(event.conn_id)) for event in events if type(event) is Connected
            ]
            failed += sum(type(event) is Disconnected and event.conn_id == -1 for event in events)
            links.flush(clock.now())  # our own Hello
        return peers
    finally:
        links.close()
        resolver.close()


@contextmanager
def admin_client(
    addresses: str, tls_dir: StrPath | None = None, cert_name: str = "client"
) -> Iterator[Callable[[Any], Any]]:
    """What asks group 0: `reply = control(message)`. `name` is that of the certificate in `tls_dir`.

    The call raises `AddressError` or `Unavailable`.
    """
    with open_connection(addresses, tls_dir, cert_name) as (connection, driver):
        yield lambda message: driver.run(connection.admin_request(message, ADMIN_TIMEOUT_SECONDS))
