"""The cluster or data directory that a command works on, and the ways to reach it."""

import os
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path

from argosy.api.sync import Database
from argosy.node.base.errors import AddressError, DirectoryError
from argosy.node.base.records import Record
from argosy.node.base.terminal import escape_control_chars
from argosy.node.drivers.blocking import BlockingDriver
from argosy.node.storage.disk.data_dir import has_peers
from argosy.runtime import remote
from argosy.runtime.attach import attach_connection, is_running
from argosy.runtime.entry import open_for_command
from argosy.txn.protocol.config import NO_COLLECTION, OPERATION_TIMEOUT_SECONDS, STORED_RETENTION


class Target(Record):
    """The values of --connect, --tls-dir and --data. If `data` is set, the other two are not used."""

    address: str
    tls_dir: str | None
    data: str | None
    read_only: bool = False

    @property
    def name(self) -> str:
        """The directory or the addresses, as the user gave them."""
        return self.address if self.data is None else self.data

    @contextmanager
    def open_database(self, create: bool = False, collect: bool = True) -> Iterator[Database]:
        """Yield the database. A data directory that holds none is an error, unless `create` is set.

        With `collect`, a node that this opens applies the stored retention period, if there is one. A command that runs
        for long must collect, because other processes can write through its node.
        """
        if self.data is None and self.read_only:
            raise DirectoryError("--read-only needs a data directory; in a cluster, use a role that may only read")
        if self.data is None:
            # Unlike `argosy.connect`, a command does not wait for a node to start.
            connect = partial(remote.ClusterConnection, self.address, self.tls_dir, timeout=OPERATION_TIMEOUT_SECONDS)
            with _advice_if_refused(), remote.connect_blocking(connect) as database:
                yield database
            return
        directory = _node_directory(self.data)
        if self.read_only or not create:
            _require_database(directory)
        with open_for_command(directory, self.read_only, STORED_RETENTION if collect else NO_COLLECTION) as database:
            yield database

    def options(self) -> list[str]:
        """Return the options with which a printed command reaches this target."""
        if self.data is not None:
            return ["--data", self.data]
        return ["--connect", self.address, *(("--tls-dir", self.tls_dir) if self.tls_dir else ())]

    @contextmanager
    def open_connection(self) -> Iterator[tuple[remote.ClusterConnection, BlockingDriver]]:
        """Yield a connection for admin requests, and its driver. A data directory must have a running node."""
        if self.data is None:
            with _advice_if_refused(), remote.open_connection(self.address, self.tls_dir) as opened:
                yield opened
            return
        connection = attach_connection(_node_directory(self.data))
        driver = BlockingDriver(connection)
        try:
            yield connection, driver
        finally:
            driver.close(connection.close)


def _node_directory(path: str) -> str:
    """Return `path`, or the directory of a running node if `path` is the --data of `argosy dev`.

    Raises `DirectoryError` for a stopped cluster or a stopped member of one, which a command cannot run by itself.
    """
    root, shown = Path(path), escape_control_chars(path)
    with suppress(OSError):  # Opening or attaching explains why the directory cannot be read.
        if (root / "identity").exists():
            if not is_running(root) and has_peers(root):
                raise DirectoryError(
                    f"{shown} belongs to a node of a cluster, and that node is not running; start it, or reach another "
                    "node with --connect"
                )
        elif nodes := sorted(each.parent for each in root.glob("node[1-9]/identity")):
            if running := next(filter(is_running, nodes), None):
                return str(running)
            raise DirectoryError(f"the cluster in {shown} is not running; start it with `argosy dev --data {shown}`")
    return path


def _require_database(path: str) -> None:
    """Raise `DirectoryError` if opening the directory would create a database. Opening reports other problems."""
    try:
        is_empty = set(os.listdir(path)) <= {"lost+found"}
    except OSError as error:
        is_empty = isinstance(error, FileNotFoundError)
    if is_empty:
        raise DirectoryError(
            f"there is no database in {escape_control_chars(path)}; check the path, or create one with `argosy put`"
        )


@contextmanager
def _advice_if_refused() -> Iterator[None]:
    """Add the next step to the error that nothing listens at the address."""
    try:
        yield
    except AddressError as error:
        if not str(error).endswith("Connection refused"):
            raise
        raise AddressError(
            f"{error}; name a running node with --connect or --data, or start a local cluster with `argosy dev`"
        ) from error
