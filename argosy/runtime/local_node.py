"""A node of this process: its directory, disk, links and host, ready to be stepped by a driver.

Owns the order of a start: the directory's lock, the port, who the node is (a new cluster, a join, or as it was),
journal and state, the host. Does not own the loop (node/drivers/) nor callers (argosy/runtime/embedded.py,
argosy/cli/start.py). Read next: argosy/runtime/wiring.py.
"""

import os
import random
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, replace
from os import PathLike
from pathlib import Path

from argosy.node.base.clock import Clock, wall_time
from argosy.node.base.config import NodeSettings
from argosy.node.base.errors import AddressError, CorruptionError, DirectoryError, NodeError
from argosy.node.drivers.event_loop import CLOSED_MESSAGE, EventLoop
from argosy.node.protocol.events import Hello, PeerRole
from argosy.node.protocol.messages import Refused
from argosy.node.protocol.ports import NodeIdentity
from argosy.node.raftstore.store import Store
from argosy.node.storage.disk.data_dir import CLUSTER_ID_BYTES, DataDir, StoredIdentity, open_data_dir
from argosy.node.storage.integrity.repair import open_state_store
from argosy.node.storage.log.store import LogStore
from argosy.node.storage.state.store import StateStore
from argosy.node.transport import tls
from argosy.node.transport.address import format_address, is_wildcard, parse_address, parse_address_list
from argosy.node.transport.handshake import foreign_node_message
from argosy.node.transport.resolver import DnsResolver
from argosy.node.transport.transport import Transport
from argosy.ranges.placement.protocol.config import JOIN_TOKEN_BYTES
from argosy.ranges.placement.protocol.decommission import duplicate_node_message
from argosy.ranges.placement.protocol.messages import JoinCluster, JoinResponse
from argosy.ranges.placement.protocol.requests import require_labels
from argosy.ranges.placement.recovery.quarantine import affected_groups
from argosy.runtime import remote
from argosy.runtime.join import request_join
from argosy.runtime.wiring import FIRST_NODE, bootstrap_data, build_store
from argosy.txn.protocol.config import DEFAULT_RETENTION, Retention

INCOMING_DIAL_WAIT_SECONDS = 1.0  # within which other nodes dial this one again, several times
OLD_ADDRESS_PROBE_SECONDS = 2.0  # for an answer from where this node was before
UNINITIALIZED_HELLO = Hello(PeerRole.NODE, b"", 0, 0, "", ())  # what a node says before it is one
EMBEDDED_ADDRESS = "127.0.0.1:0"  # the address of an embedded node, which listens to nobody


@dataclass(frozen=True, slots=True)
class NodeOptions:
    """Where a node lives and how it is reached. `listen` None: not at all, callers are in the process itself."""

    data_dir: str | PathLike[str]
    listen: str | None = None
    advertise: str | None = None
    join: str | None = None
    labels: tuple[tuple[str, str], ...] = ()
    tls_dir: str | PathLike[str] | None = None
    insecure: bool = False
    retention: Retention = DEFAULT_RETENTION
    join_seconds: float = 0.0  # how long to keep trying to join; 0 means one attempt


class LocalNode:
    """An open node. `engine` is stepped by one driver; `close` when the driver has ended.

    `fresh`: its directory was of no cluster before. `address` is where it is reached.

    1. Everything that was opened is closed again, also when the start fails half way.
    2. The writer is asked for nothing after such a failure: an interrupt may have come between its answer and us.
    """

    def __init__(
        self,
        options: NodeOptions,
        settings: NodeSettings,
        on_event: Callable[..., None] = lambda event, **facts: None,
        inspect_first: bool = False,
    ) -> None:
        self._closers: list[Callable[[], None]] = []
        self._hello: Callable[[], Hello] = lambda: UNINITIALIZED_HELLO
        self._started = False
        try:
            try:
                self._open(options, settings, on_event, inspect_first)
            except CorruptionError:  # Found while the replicas were loaded: start again, with a repair.
                self.close()
                self._open(options, settings, on_event, inspect_first=True)
            self._started = True
        except BaseException:
            self.close()
            raise

    @property
    def corrupt(self) -> bool:
        """Whether the node has stopped because it found corruption. Its next start repairs what can be repaired."""
        return self._state_store.is_corrupt

    def _open(
        self, options: NodeOptions, settings: NodeSettings, on_event: Callable[..., None], inspect_first: bool
    ) -> None:
        for address in (options.listen, options.advertise):
            if address is not None:
                parse_address(address)
        advertised = options.advertise or options.listen
        if advertised is not None and is_wildcard(parse_address(advertised)[0]):
            raise AddressError(
                f"{advertised} leads whoever dials it to himself: say by --advertise where this node is, or by advertise=…"
            )
        try:
            require_labels(options.labels)
        except ValueError as error:
            raise NodeError(str(error)) from error
        contexts = None if options.tls_dir is None else tls.TlsContexts(options.tls_dir, is_node=True)
        clock = Clock()
        resolver = DnsResolver()
        self._closers.append(resolver.close)
        links = Transport(lambda: self._hello(), contexts, resolver, on_event)
        self.event_loop = EventLoop(links, clock)
        self._closers.append(self.event_loop.close)
        listening = EMBEDDED_ADDRESS if options.listen is None else links.listen(options.listen, options.insecure)
        self.address = format_address(*parse_address(options.advertise)) if options.advertise else listening
        directory = open_data_dir(Path(options.data_dir).absolute())  # its program may change the working directory
        self._closers.append(directory.close)
        state_store = self._state_store = open_state_store(
            directory.state_path, self.event_loop.notify, affected_groups, inspect_first
        )
        self.is_new = directory.identity is None or not directory.identity.cluster
        # A crash ends as a power cut.
        self._closers.append(
            lambda: state_store.close(flush=self._started and self.event_loop.stop_reason in (None, CLOSED_MESSAGE))
        )
        directory.finish_upgrade()
        stored = self._load_identity(directory, state_store, options)
        log_store = LogStore(directory.log_path, self.event_loop.notify)
        self._closers.append(log_store.close)
        self.identity = NodeIdentity(stored.cluster, stored.node, stored.incarnation, stored.address, options.labels)

        def learned(routes: tuple[tuple[int, str], ...]) -> None:
            assert directory.identity is not None, "a running node has an identity"
            directory.write_identity(replace(directory.identity, routes=routes))

        rng = random.Random(os.urandom(16)).random
        control = stored.routes or ((stored.node, stored.address),)
        self.store: Store = build_store(
            self.identity,
            log_store,
            state_store,
            rng,
            settings,
            clock.now(),
            wall_time,
            control,
            learned,
            options.retention,
        )
        self._hello = self.store.hello
        self._closers.append(lambda: self._record_superseding_address(directory))
        self.event_loop.attach(self.store, log_store, state_store)
        self._closers.append(links.disconnect_all)  # first: to write the state out may take a while

    def _load_identity(self, directory: DataDir, state_store: StateStore, options: NodeOptions) -> StoredIdentity:
        """Who this node is: as it was, or new in its cluster or in a cluster of its own."""
        stored = directory.identity
        names = [name for name, _ in options.labels]
        if (stored is None or not stored.cluster) and len(set(names)) < len(names):
            raise NodeError(f"a label has one value: {', '.join(map('='.join, options.labels))}")
        if stored is not None and options.listen is None and any(node != stored.node for node, _ in stored.routes):
            raise DirectoryError(f"{directory.path} belongs to a node among others: say where it is to listen")
        if stored is None and options.join is None:
            if options.listen is not None and parse_address(options.listen)[1]:  # a port that others can know
                self._check_address_unclaimed(directory)
            cluster = os.urandom(CLUSTER_ID_BYTES)
            start = bootstrap_data(cluster, self.address, labels=options.labels)
            state_store.bootstrap(start.rows, start.replica_states)
            stored = StoredIdentity(cluster, FIRST_NODE, 1, b"", self.address, ((FIRST_NODE, self.address),))
        elif stored is None or not stored.cluster:
            stored = self._join(directory, options)
        elif stored.address != self.address:
            self._check_not_duplicate(stored, options)
            stored = replace(stored, address=self.address)
        if stored != directory.identity:
            directory.write_identity(stored)
        return stored

    def _check_address_unclaimed(self, directory: DataDir) -> None:
        """Raises `DirectoryError` if a cluster looks for one of its nodes here: its disk is lost, or not mounted.

        A new cluster in its place would take, and so lose, what clients write who know the address.
        """
        links, clock = self.event_loop.transport, self.event_loop.clock
        deadline = clock.now() + INCOMING_DIAL_WAIT_SECONDS
        while links.foreign_hello is None and clock.now() < deadline:
            links.poll(clock.now(), deadline - clock.now())
        if links.foreign_hello is not None:
            raise DirectoryError(
                f"{foreign_node_message(links.foreign_hello)}, and {directory.path} is empty: is its disk mounted? If the disk is "
                f"lost, start with --join {links.foreign_hello.address}; for a new cluster take another address"
            )

    def _check_not_duplicate(self, stored: StoredIdentity, options: NodeOptions) -> None:
        """Raises `DirectoryError` if this node still runs where it was: then this directory is a copy.

        The others would take it for the node's next life, and the one that has all that it acknowledged would end.
        """
        if all(node == stored.node for node, _ in stored.routes):
            return  # a cluster by itself: there is nobody whom two could confuse
        hello = remote.probe_node(stored.address, options.tls_dir, OLD_ADDRESS_PROBE_SECONDS)
        if hello is not None and (hello.cluster, hello.node) == (stored.cluster, stored.node):
            raise DirectoryError(duplicate_node_message(stored.node, stored.address))

    def _record_superseding_address(self, directory: DataDir) -> None:
        """Who ended because it runs elsewhere looks there before it starts again, whatever restarts it."""
        if self.store.superseded_by and directory.identity is not None:
            with suppress(DirectoryError):  # the disk is full
                directory.write_identity(replace(directory.identity, address=self.store.superseded_by))

    def _join(self, directory: DataDir, options: NodeOptions) -> StoredIdentity:
        """Ask a node of the cluster for an id; the token, durable beforehand, makes it the same one if asked again."""
        stored = directory.identity
        if options.join is None:
            raise DirectoryError(f"{directory.path} has begun to join a cluster and not finished: give --join again")
        seeds = [each for each in parse_address_list(options.join) if each not in (self.address, options.listen)]
        if not seeds:
            raise AddressError(f"{options.join} is this node's own address: --join names another node, of the cluster")
        if stored is None:
            stored = StoredIdentity(b"", 0, 1, os.urandom(JOIN_TOKEN_BYTES), self.address)
            directory.write_identity(stored)
        request = JoinCluster(stored.join_token, self.address, options.labels)
        reply = request_join(request, seeds, options.tls_dir, self.event_loop.transport, options.join_seconds)
        if isinstance(reply, Refused):
            raise NodeError(f"the cluster at {options.join} does not take this node: {reply.reason}")
        assert isinstance(reply, JoinResponse), f"{reply} is no answer to Join"
        return replace(stored, cluster=reply.cluster, node=reply.node, address=self.address, routes=reply.pd_nodes)

    def close(self) -> None:
        """Close all of it, the last opened first, also the rest after an interrupt."""
        try:
            while self._closers:
                self._closers.pop()()
        finally:
            if self._closers:
                self.close()
