"""A node of this process: its directory, disk, links and host, ready to be stepped by a driver.

Owns the order of a start: the directory's lock, the port, who the node is (a new cluster, a join, or as it was),
journal and state, the host. Does not own the loop (node/drivers/) nor callers (argosy/embedded.py,
argosy/cli/start.py). Read next: argosy/assembly.py.
"""

import os
import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from os import PathLike
from pathlib import Path

from argosy import remote
from argosy.assembly import FIRST_NODE, assemble, beginning
from argosy.join import request_join
from node import tls
from node.address import is_everywhere, parse, several, written
from node.clock import Clock, calendar
from node.config import Settings
from node.directory import CLUSTER_BYTES, Directory, StoredIdentity, open_directory
from node.drivers.engine import CLOSED, Engine
from node.drivers.resolver import Resolver
from node.errors import AddressError, CorruptionError, DirectoryError, NodeError
from node.handshake import call_text
from node.host import Host
from node.journal import Journal
from node.link import Links
from node.messages import Refused
from node.ports import Hello, Identity, Role
from node.repair import open_state
from node.state import State
from ranges.placement.config import TOKEN_BYTES
from ranges.placement.damage import affected_groups
from ranges.placement.forms import require_labels
from ranges.placement.leaving import twice
from ranges.placement.messages import Join, Joined
from txn.config import USUALLY_KEPT, Retention

CALL_SECONDS = 1.0  # within which other nodes dial this one again, several times
OTHER_SECONDS = 2.0  # for an answer from where this node was before
NOT_YET = Hello(Role.NODE, b"", 0, 0, "", ())  # what a node says before it is one
NOBODY = "127.0.0.1:0"  # the address of an embedded node, which listens to nobody


@dataclass(frozen=True, slots=True)
class Place:
    """Where a node lives and how it is reached. `listen` None: not at all, callers are in the process itself."""

    data: str | PathLike[str]
    listen: str | None = None
    advertise: str | None = None
    join: str | None = None
    labels: tuple[tuple[str, str], ...] = ()
    tls_dir: str | PathLike[str] | None = None
    insecure: bool = False
    retention: Retention = USUALLY_KEPT
    join_seconds: float = 0.0  # how long to keep trying to join; 0 means one attempt


class LocalNode:
    """An open node. `engine` is stepped by one driver; `close` when the driver has ended.

    `fresh`: its directory was of no cluster before. `address` is where it is reached.

    1. Everything that was opened is closed again, also when the start fails half way.
    2. The writer is asked for nothing after such a failure: an interrupt may have come between its answer and us.
    """

    def __init__(
        self,
        place: Place,
        settings: Settings,
        note: Callable[..., None] = lambda event, **facts: None,
        inspect_first: bool = False,
    ) -> None:
        self._closers: list[Callable[[], None]] = []
        self._hello: Callable[[], Hello] = lambda: NOT_YET
        self._started = False
        try:
            try:
                self._open(place, settings, note, inspect_first)
            except CorruptionError:  # Found while the replicas were loaded: start again, with a repair.
                self.close()
                self._open(place, settings, note, inspect_first=True)
            self._started = True
        except BaseException:
            self.close()
            raise

    @property
    def corrupt(self) -> bool:
        """Whether the node has stopped because it found corruption. Its next start repairs what can be repaired."""
        return self._state.corrupt

    def _open(self, place: Place, settings: Settings, note: Callable[..., None], inspect_first: bool) -> None:
        for address in (place.listen, place.advertise):
            if address is not None:
                parse(address)
        reached = place.advertise or place.listen
        if reached is not None and is_everywhere(parse(reached)[0]):
            raise AddressError(
                f"{reached} leads whoever dials it to himself: say by --advertise where this node is, or by advertise=…"
            )
        try:
            require_labels(place.labels)
        except ValueError as error:
            raise NodeError(str(error)) from error
        contexts = None if place.tls_dir is None else tls.Tls(place.tls_dir, serves=True)
        clock = Clock()
        resolver = Resolver()
        self._closers.append(resolver.close)
        links = Links(lambda: self._hello(), contexts, resolver, note)
        self.engine = Engine(links, clock)
        self._closers.append(self.engine.close)
        listening = NOBODY if place.listen is None else links.listen(place.listen, place.insecure)
        self.address = written(*parse(place.advertise)) if place.advertise else listening
        directory = open_directory(Path(place.data).absolute())  # its program may change the working directory
        self._closers.append(directory.close)
        state = self._state = open_state(directory.state_path, self.engine.notify, affected_groups, inspect_first)
        self.fresh = directory.identity is None or not directory.identity.cluster
        # A crash ends as a power cut.
        self._closers.append(lambda: state.close(flush=self._started and self.engine.stopped in (None, CLOSED)))
        directory.finish_upgrade()
        stored = self._identity(directory, state, place)
        journal = Journal(directory.journal_path, self.engine.notify)
        self._closers.append(journal.close)
        self.identity = Identity(stored.cluster, stored.node, stored.life, stored.address, place.labels)

        def learned(routes: tuple[tuple[int, str], ...]) -> None:
            assert directory.identity is not None, "a running node has an identity"
            directory.write_identity(replace(directory.identity, routes=routes))

        chance = random.Random(os.urandom(16)).random
        control = stored.routes or ((stored.node, stored.address),)
        self.host: Host = assemble(
            self.identity, journal, state, chance, settings, clock.now(), calendar, control, learned, place.retention
        )
        self._hello = self.host.hello
        self._closers.append(lambda: self._remember_other(directory))
        self.engine.attach(self.host, journal, state)
        self._closers.append(links.hang_up_all)  # first: to write the state out may take a while

    def _identity(self, directory: Directory, state: State, place: Place) -> StoredIdentity:
        """Who this node is: as it was, or new in its cluster or in a cluster of its own."""
        stored = directory.identity
        names = [name for name, _ in place.labels]
        if (stored is None or not stored.cluster) and len(set(names)) < len(names):
            raise NodeError(f"a label has one value: {', '.join(map('='.join, place.labels))}")
        if stored is not None and place.listen is None and any(node != stored.node for node, _ in stored.routes):
            raise DirectoryError(f"{directory.path} belongs to a node among others: say where it is to listen")
        if stored is None and place.join is None:
            if place.listen is not None and parse(place.listen)[1]:  # a port that others can know
                self._expect_no_call(directory)
            cluster = os.urandom(CLUSTER_BYTES)
            start = beginning(cluster, self.address, labels=place.labels)
            state.bootstrap(start.rows, start.marks)
            stored = StoredIdentity(cluster, FIRST_NODE, 1, b"", self.address, ((FIRST_NODE, self.address),))
        elif stored is None or not stored.cluster:
            stored = self._join(directory, place)
        elif stored.address != self.address:
            self._expect_alone(stored, place)
            stored = replace(stored, address=self.address)
        if stored != directory.identity:
            directory.write_identity(stored)
        return stored

    def _expect_no_call(self, directory: Directory) -> None:
        """Raises `DirectoryError` if a cluster looks for one of its nodes here: its disk is lost, or not mounted.

        A new cluster in its place would take, and so lose, what clients write who know the address.
        """
        links, clock = self.engine.links, self.engine.clock
        until = clock.now() + CALL_SECONDS
        while links.stranger is None and clock.now() < until:
            links.poll(clock.now(), until - clock.now())
        if links.stranger is not None:
            raise DirectoryError(
                f"{call_text(links.stranger)}, and {directory.path} is empty: is its disk mounted? If the disk is "
                f"lost, start with --join {links.stranger.address}; for a new cluster take another address"
            )

    def _expect_alone(self, stored: StoredIdentity, place: Place) -> None:
        """Raises `DirectoryError` if this node still runs where it was: then this directory is a copy.

        The others would take it for the node's next life, and the one that has all that it acknowledged would end.
        """
        if all(node == stored.node for node, _ in stored.routes):
            return  # a cluster by itself: there is nobody whom two could confuse
        found = remote.who_answers(stored.address, place.tls_dir, OTHER_SECONDS)
        if found is not None and (found.cluster, found.node) == (stored.cluster, stored.node):
            raise DirectoryError(twice(stored.node, stored.address))

    def _remember_other(self, directory: Directory) -> None:
        """Who ended because it runs elsewhere looks there before it starts again, whatever restarts it."""
        if self.host.outlived and directory.identity is not None:
            with suppress(DirectoryError):  # the disk is full
                directory.write_identity(replace(directory.identity, address=self.host.outlived))

    def _join(self, directory: Directory, place: Place) -> StoredIdentity:
        """Ask a node of the cluster for an id; the token, durable beforehand, makes it the same one if asked again."""
        stored = directory.identity
        if place.join is None:
            raise DirectoryError(f"{directory.path} has begun to join a cluster and not finished: give --join again")
        seeds = [each for each in several(place.join) if each not in (self.address, place.listen)]
        if not seeds:
            raise AddressError(f"{place.join} is this node's own address: --join names another node, of the cluster")
        if stored is None:
            stored = StoredIdentity(b"", 0, 1, os.urandom(TOKEN_BYTES), self.address)
            directory.write_identity(stored)
        request = Join(stored.token, self.address, place.labels)
        reply = request_join(request, seeds, place.tls_dir, self.engine.links, place.join_seconds)
        if isinstance(reply, Refused):
            raise NodeError(f"the cluster at {place.join} does not take this node: {reply.why}")
        assert isinstance(reply, Joined), f"{reply} is no answer to Join"
        return replace(stored, cluster=reply.cluster, node=reply.node, address=self.address, routes=reply.routes)

    def close(self) -> None:
        """Close all of it, the last opened first, also the rest after an interrupt."""
        try:
            while self._closers:
                self._closers.pop()()
        finally:
            if self._closers:
                self.close()
