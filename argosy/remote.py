"""A client of a cluster: the calls of `argosy.connect` as flows of a `Client`, over sockets of this process.

Owns the connection, and the plain form: the calling threads wait for the sockets themselves, one of them for all
(node/drivers/blocking.py). Does not own the form for trio (argosy/tasks.py), sockets (node/link.py) nor what a client
decides (txn/client.py). Read next: txn/client.py.
"""

import os
import random
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from os import PathLike
from typing import Any

from argosy.blocking import Database
from argosy.seeds import SeedCheck
from node import tls
from node.address import several
from node.clock import Clock
from node.drivers.blocking import BlockingDriver
from node.drivers.engine import CLOSED
from node.drivers.resolver import Resolver
from node.errors import AddressError, NodeError
from node.flow import Done, Flow, Send
from node.link import Links
from node.ports import Hello, LinkDown, LinkUp, Role
from ranges.placement.messages import Ticks
from txn.client import SEED, Client
from txn.database import Database as Core
from txn.errors import Unavailable

CONNECT_SECONDS = 5.0  # for the first node to answer
CONTROL_SECONDS = 10.0  # for group 0's answer to an order or question
DIAL_FAILURES_MAX = 256
HUNG_UP = "the other side closed it"  # as a link's trouble: all that is seen where one side uses TLS and the other not
Address = str | PathLike[str]


class Connection:
    """A client, its links and its clock. Not for two threads at once.

    1. Everything the client asks for is carried out in the step that it asked in.
    2. `nobody` holds from when every seed has refused until the first node answers.
    3. For plain threads it is moved as a node is (node/drivers/blocking.py:Moved). `stopped`: a step did not come to
       its end, or it was closed.
    4. With several seeds, the client gets no link until they are known to lead to one cluster (argosy/seeds.py).
       If they do not, `nobody` holds and `conflict` names the clusters.
    """

    def __init__(self, addresses: str, tls_dir: Address | None, name: str = "client", nearest: bool = False) -> None:
        self._seeds = seeds = list(dict.fromkeys(several(addresses)))
        contexts = None if tls_dir is None else tls.Tls(tls_dir, name)
        self.addresses = addresses
        self.clock = Clock()
        self._resolver = Resolver()
        self.client = Client(seeds, random.Random(os.urandom(16)).random)
        self.links = Links(self._hello, contexts, self._resolver, self._note)
        self.core = Core(self.client.router, nearest=nearest)
        self.dial_failures: dict[int, str] = {}  # by link: why it failed before any node answered
        self._check: SeedCheck | None = None
        self._unchecked = len(seeds) > 1
        self._refused = False
        self._met = False
        self.stopped: str | None = None
        self.lone = False

    def _hello(self) -> Hello:
        """Name no cluster while seeds are being checked, so that a node of another cluster still answers."""
        hello = self.client.hello()
        return hello if self._check is None else replace(hello, cluster=b"")

    def _note(self, _event: str, why: str = "", link: int = 0, **_facts: Any) -> None:
        if not self._met and len(self.dial_failures) < DIAL_FAILURES_MAX:
            self.dial_failures[link] = why

    def step(self, events: Sequence[Any]) -> None:
        """Hand the client what happened, and do what it asks for."""
        now, links = self.clock.now(), self.links
        if self._check is not None:
            events = self._check.filter(events, now)
            self._refused = self._check.failed
            if self._check.finished:
                self._check = None
        elif not self._met and len(self._seeds) == 1:
            self._refused = self._refused or any(type(event) is LinkDown for event in events)
        if not self._met:
            self._met = any(type(event) is LinkUp for event in events)
        effects = self.client.step(now, events)
        for link, kind, payload in effects.sends:
            links.send(link, kind, payload)
        for node, address in effects.dials:
            if self._unchecked and node == SEED:
                self._unchecked, self._check = False, SeedCheck(self._seeds, links, now)
            elif self._check is None or self._check.decided:
                links.dial(node, address, now)
        for link in effects.hangups:
            links.hang_up(link)
        links.flush(now)

    @property
    def wake_at(self) -> float:
        """When the next step is due even if nothing happens."""
        wake_at = min(self.client.wake_at, self.links.wake_at)
        return wake_at if self._check is None else min(wake_at, self._check.wake_at)

    @property
    def patience(self) -> float:
        """Seconds until then; 0 if it is due now."""
        return max(0.0, self.wake_at - self.clock.now())

    # -- for plain threads -------------------------------------------------------------------------------------------

    def begin(self, flow: Flow[Any], done: Done) -> bool:
        """Run a flow from the next turn on."""
        self.client.start(flow, done)
        return True

    def ask(self, now: float, wish: Send) -> Any:
        """Nothing can be had at once."""

    def turn(self, seconds: float = 0.0) -> bool:
        """Wait up to `seconds` for something to happen, and step. Raises `AddressError` if nobody is there at all."""
        patience = min(seconds, self.patience)
        if patience > 0.0 and self.stopped is None:
            self.links.look(patience)  # an interrupt here leaves all as it is
        events = self._guarded(lambda: self.links.poll(self.clock.now()))
        if self.nobody:
            raise self.no_answer()
        return bool(events)

    def quick_turn(self) -> bool:
        """Send what has begun."""
        return bool(self._guarded(list))

    def _guarded(self, come: Callable[[], list[Any]]) -> list[Any]:
        if self.stopped is not None:
            raise NodeError(self.stopped)
        try:
            events = come()
            self.step(events)
        except BaseException as error:  # what is half done stays so
            self.stopped = f"this connection ended within a step: {error!r}; connect again"
            raise
        return events

    # -- what went wrong ---------------------------------------------------------------------------------------------

    @property
    def nobody(self) -> bool:
        """Has every address refused, and no node ever answered?"""
        return not self._met and self._refused

    @property
    def conflict(self) -> str | None:
        """The description of the clusters that the seeds lead to, if there are several."""
        return None if self._check is None else self._check.conflict

    def no_answer(self) -> Exception:
        """What to raise when nothing came back from group 0."""
        if self.conflict is not None:
            return AddressError(self.conflict)
        if self._met:
            lost = ", ".join(f"node {node} at {address}" for node, address in self.client.unreached())
            return Unavailable(
                f"group 0 of the cluster at {self.addresses} does not answer: is a majority running? "
                f"{f'Not reached: {lost}. ' if lost else ''}If it never comes back, see `argosy recover`"
            )
        why = self.links.trouble or "silence"
        if why == HUNG_UP:
            with_tls = self.links.tls is not None
            why += "; maybe it uses no TLS" if with_tls else "; if it uses TLS, so must you: --tls-dir, or tls_dir=…"
        return AddressError(f"no node answers at {self.addresses}: {why}")

    def control(self, message: Any, seconds: float) -> Flow[Any]:
        """Group 0's answer. Raises `AddressError` if no node answers, `Unavailable` if group 0 does not."""
        reply = yield from self.core.router.control(message, seconds)
        if reply is None:
            raise self.no_answer()
        return reply

    def close(self) -> None:
        """End all links."""
        self.stopped = self.stopped or CLOSED
        self.links.close()
        self._resolver.close()


@contextmanager
def connect_blocking(addresses: str, tls_dir: Address | None = None, nearest: bool = False) -> Iterator[Database]:
    """The plain form. Raises `AddressError` if no node answers."""
    with runner(addresses, tls_dir, nearest=nearest) as (connection, calls):
        calls.run(connection.control(Ticks(1), CONNECT_SECONDS))
        yield Database(connection.core, calls)


@contextmanager
def runner(
    addresses: str, tls_dir: Address | None, name: str = "client", nearest: bool = False
) -> Iterator[tuple[Connection, BlockingDriver]]:
    """A connection and what runs flows over it; nobody has been asked anything yet."""
    connection = Connection(addresses, tls_dir, name, nearest)
    driver = BlockingDriver(connection)
    try:
        yield connection, driver
    finally:
        driver.close(connection.close)


def who_answers(address: str, tls_dir: Address | None, seconds: float) -> Hello | None:
    """What the node at an address says of itself; None if nobody answers in time."""
    met = meet({SEED: address}, tls_dir, "node", seconds)
    return met[0][0] if met else None


def meet(
    addresses: Mapping[int, str], tls_dir: Address | None, name: str, seconds: float
) -> list[tuple[Hello, bytes | None]]:
    """Dial these nodes at once: what those that answer in time say of themselves, and their certificates."""
    clock, resolver = Clock(), Resolver()
    contexts = None if tls_dir is None else tls.Tls(tls_dir, name)
    links = Links(lambda: Hello(Role.CLIENT, b"", 0, 0, "", ()), contexts, resolver)
    until, failed = clock.now() + seconds, 0
    met: list[tuple[Hello, bytes | None]] = []
    try:
        for node, address in addresses.items():
            links.dial(node, address, clock.now())
        while len(met) + failed < len(addresses) and (left := until - clock.now()) > 0:
            events = links.poll(clock.now(), left)
            met += [(event.hello, links.shown(event.link)) for event in events if type(event) is LinkUp]
            failed += sum(type(event) is LinkDown and event.link == -1 for event in events)
            links.flush(clock.now())  # our own Hello
        return met
    finally:
        links.close()
        resolver.close()


@contextmanager
def control(addresses: str, tls_dir: Address | None = None, name: str = "client") -> Iterator[Callable[[Any], Any]]:
    """What asks group 0: `reply = control(message)`. `name` is that of the certificate in `tls_dir`.

    The call raises `AddressError` or `Unavailable`.
    """
    with runner(addresses, tls_dir, name) as (connection, calls):
        yield lambda message: calls.run(connection.control(message, CONTROL_SECONDS))
