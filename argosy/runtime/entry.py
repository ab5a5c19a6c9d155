"""`argosy.open` and `argosy.connect`, and the context manager that they return.

The implementations are imported on first use. Importing trio alone takes about a quarter of a command's startup time.
"""

from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, AbstractContextManager
from os import PathLike
from types import TracebackType
from typing import TYPE_CHECKING, Any, Generic, Literal, TypeVar, get_args

from argosy.node.base.interrupts import defer_signals, restore_signals, uninterruptible

if TYPE_CHECKING:
    from argosy.api.asynchronous import AsyncDatabase
    from argosy.api.sync import Database


ENTER_HINT = (
    "enter it first, as in `with argosy.open(...) as db:`, or use contextlib.ExitStack to keep it open beyond one block"
)
ReadMode = Literal["leader", "nearest"]
SyncT = TypeVar("SyncT")
AsyncT = TypeVar("AsyncT")


class DatabaseContext(Generic[SyncT, AsyncT]):
    """A database that is not open yet.

    Enter it using `with` to get the synchronous API, or using `async with` under trio to get the async API. It can be
    entered only once.
    """

    def __init__(
        self,
        open_sync: Callable[[], AbstractContextManager[SyncT]],
        open_async: Callable[[], AbstractAsyncContextManager[AsyncT]],
    ) -> None:
        self._open_sync = open_sync
        self._open_async = open_async
        self._manager: AbstractContextManager[SyncT] | AbstractAsyncContextManager[AsyncT] | None = None

    if not TYPE_CHECKING:  # Hidden from type checkers, so that they still report missing attributes.

        def __getattr__(self, name: str) -> Any:
            raise AttributeError(f"cannot access {name!r} because the database is not open yet: {ENTER_HINT}")

        def _raise_not_entered(self, *_: Any) -> None:
            raise TypeError(f"cannot access keys because the database is not open yet: {ENTER_HINT}")

        __getitem__ = __setitem__ = __delitem__ = __contains__ = _raise_not_entered

    def _check_not_entered(self) -> None:
        if self._manager is not None:
            raise RuntimeError("this context manager can be entered only once; call the function that created it again")

    @uninterruptible
    def __enter__(self) -> SyncT:
        defer_signals()
        self._check_not_entered()
        self._manager = manager = self._open_sync()
        return manager.__enter__()

    @uninterruptible
    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool | None:
        defer_signals()
        assert isinstance(self._manager, AbstractContextManager), "__exit__ requires a matching __enter__"
        try:
            return self._manager.__exit__(kind, error, trace)
        finally:
            restore_signals()

    async def __aenter__(self) -> AsyncT:
        self._check_not_entered()
        self._manager = manager = self._open_async()
        return await manager.__aenter__()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> bool | None:
        assert isinstance(self._manager, AbstractAsyncContextManager), "__aexit__ requires a matching __aenter__"
        return await self._manager.__aexit__(kind, error, trace)


def open(
    path: str | PathLike[str],
    *,
    listen: str | None = None,
    advertise: str | None = None,
    join: str | None = None,
    join_seconds: float = 30.0,
    tls_dir: str | PathLike[str] | None = None,
    insecure: bool = False,
    retention_seconds: float = 3_600.0,
    reads: ReadMode = "leader",
) -> "DatabaseContext[Database, AsyncDatabase]":
    """Open the data directory `path` as a node embedded in this process, creating the directory if needed.

    Enter the result using `with`, or `async with` under trio. To keep the database open beyond one block, enter it
    through a `contextlib.ExitStack`.

    - `listen` is the `host:port` on which other nodes and clients can connect. Without it, no port is opened.
    - `join` is the `host:port` of any node of a cluster to join. While that cluster does not answer, a new node retries
      for `join_seconds` (0 for one attempt) and logs the reason to the "argosy" logger. Then it raises `AddressError`.
    - `retention_seconds` is how long old versions are kept. A transaction or scan that takes longer may be aborted.
    - `reads` is the same as for `connect`. The nearest replica is the one on this node.
    - `advertise`, `tls_dir` and `insecure` match the options of `argosy start`.

    Raises `DirectoryError` if the directory is in use or belongs to something else, or if `path` is a network address.
    """
    from argosy.node.base.errors import DirectoryError
    from argosy.runtime.embedded import open_blocking
    from argosy.runtime.local_node import NodeOptions
    from argosy.txn.protocol.config import OPERATION_TIMEOUT_SECONDS, retention_for

    if path == "" or is_address(path):
        raise DirectoryError(
            f"{path!r} is not a directory path; use argosy.connect(...) for a network address, or start the "
            "path with './'"
        )
    if not isinstance(join_seconds, (int, float)) or not join_seconds >= 0:
        raise ValueError(f"join_seconds must be a number of seconds, 0 or more, not {join_seconds!r}")
    options = NodeOptions(
        path, listen, advertise, join, (), tls_dir, bool(insecure), retention_for(retention_seconds), join_seconds
    )
    nearest = is_nearest(reads)

    def open_async() -> "AbstractAsyncContextManager[AsyncDatabase]":
        from argosy.runtime import async_entry

        return async_entry.open_async(options, nearest, OPERATION_TIMEOUT_SECONDS)

    return DatabaseContext(lambda: open_blocking(options, nearest), open_async)


def connect(
    addresses: str, *, tls_dir: str | PathLike[str] | None = None, reads: ReadMode = "leader"
) -> "DatabaseContext[Database, AsyncDatabase]":
    """Connect to a cluster. `addresses` is the `host:port` of one or more of its nodes, separated by commas.

    Enter the result using `with`, or `async with` under trio.

    - `tls_dir` is a directory with the cluster's CA certificate and this client's certificate and key.
    - `reads="nearest"` sends reads, including those in transactions, to the node that was reached first if it has a
      replica of the range. That replica checks with the leader before it answers. The data is just as fresh and the
      leader does less work, but the read takes longer.

    Entering raises `AddressError` if no node answers or the addresses lead to different clusters, and `Unavailable` if
    a node answers but the placement driver does not, for example after the loss of a quorum.
    """
    from argosy.runtime.remote import ClusterConnection, connect_blocking

    nearest = is_nearest(reads)

    def open_async() -> "AbstractAsyncContextManager[AsyncDatabase]":
        from argosy.runtime import async_entry

        return async_entry.connect_async(lambda: ClusterConnection(addresses, tls_dir, nearest=nearest))

    return DatabaseContext(lambda: connect_blocking(addresses, tls_dir, nearest), open_async)


def is_address(target: object) -> bool:
    """Return whether `target` is a network address or URL rather than a directory path."""
    return isinstance(target, str) and ("://" in target or (":" in target and "/" not in target))


def is_nearest(reads: str) -> bool:
    """Return whether `reads` is "nearest" rather than "leader". Raises ValueError for any other value."""
    if reads not in get_args(ReadMode):
        raise ValueError(f"reads must be 'leader' or 'nearest', not {reads!r}")
    return reads == "nearest"
