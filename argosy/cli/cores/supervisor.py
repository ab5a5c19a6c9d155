"""The supervisor of `argosy start --cores`, which runs the stores of one data directory."""

import json
import os
import re
import signal
import subprocess
import threading
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

import trio

from argosy.cli.cores.link import EXIT_REMOVED
from argosy.gateway.base.log import Log
from argosy.gateway.base.workers import ABSENT, WorkerSlot, open_worker_slots
from argosy.gateway.process.listeners import Listeners
from argosy.gateway.process.supervisor import ProcessSupervisor
from argosy.node.base.child_process import start_child
from argosy.node.base.errors import AddressError, DirectoryError, NodeError
from argosy.node.base.pinned_path import DataPath, PinnedPath, for_child
from argosy.node.storage.disk.data_dir import StoredIdentity, created_directory, store_directories, stored_identity
from argosy.node.transport.address import format_address, parse_address
from argosy.node.transport.sockets import open_listening_socket
from argosy.ranges.placement.protocol.config import DEFAULT_HOST_LABEL, FIRST_STORE_LABEL

STORE_MODULE: Final = "argosy.cli.store"
PORT_MAX: Final = 65_535
_SERVING: Final = re.compile(rb"^(\d+) (\S+)\n", re.MULTILINE)


def run_stores(options: Mapping[str, Any], listeners: Listeners, log: Log) -> None:
    """Run the stores until a signal arrives, or until all are decommissioned. Raises NodeError if one cannot start.

    `options` holds the arguments of `argosy/cli/start.py:run`.
    """
    root = PinnedPath.of(Path(options["data"]).absolute())
    directories = store_directories(root, options["cores"])
    options = {**options, "labels": _with_default_host(options["labels"], root)}
    plans = {number: _store_options(options, number, path) for number, path in directories.items()}
    stores: list[_Store] = []

    def stop_all() -> None:
        for store in stores:
            store.stop()

    with created_directory(root), open_worker_slots(len(plans)) as slots:
        for (number, plan), slot in zip(plans.items(), slots, strict=True):
            descriptors = {name: each.fileno() for name, each in listeners.items() if number == 1 or name == "pg"}
            stores.append(_Store(number, plan, descriptors, slot, tuple(stores), stop_all, log))
        trio.run(_supervise, stores, stop_all)
    if failure := next(filter(None, [store.failure for store in stores]), None):
        raise NodeError(failure)


def _with_default_host(labels: Sequence[str], root: DataPath) -> list[str]:
    """Return the labels to start with. A restart without any must not replace those that the cluster has stored."""
    host = os.uname().nodename
    if not labels and _member_identity(root):
        return [f"{DEFAULT_HOST_LABEL}={host}"]
    return list(labels) if any(label.startswith("host=") for label in labels) else [*labels, f"host={host}"]


def _member_identity(directory: DataPath) -> StoredIdentity | None:
    """Return the identity of a store that has joined its cluster."""
    try:
        identity = stored_identity(directory)
    except DirectoryError:  # The store reports this when it starts.
        return None
    return identity if identity is not None and identity.node else None


def _store_options(options: Mapping[str, Any], number: int, directory: DataPath) -> dict[str, Any]:
    """Return the options of one store. Raises AddressError unless its port is free, because a store joins for good."""
    if number == 1:
        return {**options, "data": directory}
    listen, advertise = _shifted(options["listen"], number), options["advertise"]
    if advertise is not None and not parse_address(listen)[1]:
        raise AddressError("--cores with --advertise needs a fixed port in --listen")
    if not os.path.exists(directory):
        try:
            open_listening_socket(listen, True).close()
        except AddressError as error:
            raise AddressError(f"store {number} needs a port of its own, after that of --listen: {error}") from error
    own = {"data": directory, "listen": listen, "advertise": advertise and _shifted(advertise, number)}
    return {**options, **own, "cores": 1}


def _shifted(address: str, number: int) -> str:
    host, port = parse_address(address)
    if port + number - 1 > PORT_MAX:
        raise AddressError(f"each store needs a port, and those after {address} are too few; use a lower port")
    return format_address(host, port and port + number - 1)


async def _supervise(stores: "list[_Store]", stop_all: Callable[[], None]) -> None:
    """Watch each store in a thread. Every signal is passed on, so the second one stops the stores at once."""
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:

        async def forward_signals() -> None:
            async for _ in signals:
                stop_all()

        run_in_thread = partial(trio.to_thread.run_sync, limiter=trio.CapacityLimiter(len(stores)))
        async with trio.open_nursery() as nursery:
            nursery.start_soon(forward_signals)
            async with trio.open_nursery() as watchers:
                for store in stores:
                    watchers.start_soon(run_in_thread, store.run)
            nursery.cancel_scope.cancel()


class _Store(ProcessSupervisor):
    """The supervisor of one store. `node` and `address` are set once it has served, and `failure` if it never will."""

    def __init__(
        self,
        number: int,
        options: dict[str, Any],
        listeners: dict[str, int],
        slot: WorkerSlot,
        earlier: "tuple[_Store, ...]",
        stop_all: Callable[[], None],
        log: Log,
    ) -> None:
        super().__init__("store", log.bind(store=number))
        self.node, self.address, self.failure = 0, "", ""
        self._number, self._options, self._listeners, self._slot = number, options, listeners, slot
        self._earlier, self._stop_all = earlier, stop_all
        self._needs_labels = bool(options["labels"]) or not _member_identity(options["data"])
        self._settled = threading.Event()  # It is set when the store serves, or has ended without doing so.

    def run(self) -> None:
        """Keep the store running. A further store waits for the first, which locks the directory and lets it join.

        A new store also waits for its predecessor, so that the node ids are in the order of the directories.
        """
        if self._earlier:
            first = self._earlier[0]
            (first if os.path.exists(self._options["data"]) else self._earlier[-1])._settled.wait()
            if not first.node:
                self.stop()
            if self._needs_labels:
                self._options["labels"] = [*self._options["labels"], f"{FIRST_STORE_LABEL}={first.node}"]
            self._options["join"] = ",".join(filter(None, [first.address, self._options["join"]]))
        try:
            super().run()
        finally:
            self._settled.set()

    def _start(self, heartbeats: int) -> subprocess.Popen[bytes]:
        link = json.dumps([self._number, self._listeners, self._slot, heartbeats])
        data, directory = for_child(self._options["data"])
        descriptors = [*self._listeners.values(), *self._slot.descriptors, heartbeats, *directory]
        return start_child(STORE_MODULE, [json.dumps({**self._options, "data": data}), link], descriptors)

    def _on_heartbeat(self, data: bytes) -> None:
        super()._on_heartbeat(data)
        if not self.node and (serving := _SERVING.search(data)):
            self.node, self.address = int(serving[1]), serving[2].decode()
            # A restart keeps the port that the kernel has picked.
            host = parse_address(self._options["listen"])[0]
            self._options["listen"] = format_address(host, parse_address(self.address)[1])
            self._settled.set()

    def _on_exit(self, why: str) -> None:
        self._slot.publish(ABSENT)
        if self._stopping.is_set():
            return
        if self._child is not None and self._child.returncode == EXIT_REMOVED:
            if self._earlier:
                self._log.info(f"the store is not restarted; delete {self._options['data']} and lower --cores")
            self.stop()
        elif not self.node:
            self.failure = f"store {self._number} could not start ({why}); see the log above"
            self._stop_all()
