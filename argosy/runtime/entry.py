"""`open` and `connect`: one object that is entered with `with` or with `async with`.

Owns the choice of form and of where the data is. Does not own a node (argosy/runtime/embedded.py), a connection
(argosy/runtime/remote.py) nor trio's tasks (argosy/runtime/trio.py), which are imported when they are needed. Read next:
argosy/api/sync.py.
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


ENTER_HINT = "`with … as db:` gives what has them; contextlib.ExitStack keeps that open for longer than a block"
ReadMode = Literal["leader", "nearest"]
SyncT = TypeVar("SyncT")
AsyncT = TypeVar("AsyncT")


class DatabaseContext(Generic[SyncT, AsyncT]):
    """What is not open yet: enter it with `with` (as `Plain`) or, under trio, with `async with` (as `Trio`).

    1. It is entered at most once, in one of the two forms.
    """

    def __init__(
        self,
        open_sync: Callable[[], AbstractContextManager[SyncT]],
        open_async: Callable[[], AbstractAsyncContextManager[AsyncT]],
    ) -> None:
        self._open_sync = open_sync
        self._open_async = open_async
        self._manager: AbstractContextManager[SyncT] | AbstractAsyncContextManager[AsyncT] | None = None

    if not TYPE_CHECKING:  # a checker knows without it what is missing

        def __getattr__(self, name: str) -> Any:
            raise AttributeError(f"there is no {name!r} before it is entered: {ENTER_HINT}")

        def _raise_not_entered(self, *_: Any) -> None:
            raise TypeError(f"there are no keys before it is entered: {ENTER_HINT}")

        __getitem__ = __setitem__ = __delitem__ = __contains__ = _raise_not_entered

    def _check_not_entered(self) -> None:
        if self._manager is not None:
            raise RuntimeError("this was entered before: call again what made it, and enter that")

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
        assert isinstance(self._manager, AbstractContextManager), "left in another form than it was entered"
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
        assert isinstance(self._manager, AbstractAsyncContextManager), "left in another form than it was entered"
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
    """The database in a directory, run by one node inside this process; made if it is absent.

    Without `listen` (`host:port`) nobody else reaches the node. With it, other nodes and clients do; `join`
    (`host:port` of any node) makes it part of a cluster. A transaction or scan that takes longer than
    `retention_seconds` may be aborted: what it reads is kept no longer. `reads` is that of `connect`: here the nearest
    replica is this node's. The others are those of `argosy start`.
    A new node retries `join` for `join_seconds` (0: one attempt) while the cluster does not answer. It logs the reason
    to the logger "argosy", and raises `AddressError` when the time is over.
    To keep it open for longer than a block, enter it by `contextlib.ExitStack`, whose `close` closes it.
    Raises `DirectoryError` if the directory is in use or belongs to something else, or an address is in its place.
    """
    from argosy.node.base.errors import DirectoryError
    from argosy.runtime.embedded import open_blocking
    from argosy.runtime.local_node import NodeOptions
    from argosy.txn.protocol.config import retention_for

    if path == "" or is_address(path):
        raise DirectoryError(
            f"{path!r} is no directory: argosy.connect takes addresses, and './…' is always a directory"
        )
    if not isinstance(join_seconds, (int, float)) or not join_seconds >= 0:
        raise ValueError(f"join_seconds must be a number of seconds, 0 or more, not {join_seconds!r}")
    options = NodeOptions(
        path, listen, advertise, join, (), tls_dir, bool(insecure), retention_for(retention_seconds), join_seconds
    )
    nearest = is_nearest(reads)

    def tasks() -> "AbstractAsyncContextManager[AsyncDatabase]":
        from argosy.runtime.trio_join import open_and_join

        return open_and_join(options, nearest)

    return DatabaseContext(lambda: open_blocking(options, nearest), tasks)


def connect(
    addresses: str, *, tls_dir: str | PathLike[str] | None = None, reads: ReadMode = "leader"
) -> "DatabaseContext[Database, AsyncDatabase]":
    """A client of a cluster: `host:port` of any of its nodes, several separated by commas.

    `tls_dir` holds the cluster's CA, and this client's certificate and key. `reads="nearest"` has what is read, also
    in transactions, answered by a replica on the node that was reached first, as far as it holds one, and not by the
    leader, which it asks in between: just as fresh, later, and easier for the leader. Raises, when entered,
    `AddressError` if no node answers, or if the addresses lead to different clusters.
    """
    from argosy.runtime.remote import connect_blocking

    nearest = is_nearest(reads)

    def tasks() -> "AbstractAsyncContextManager[AsyncDatabase]":
        from argosy.runtime.trio import connect_trio

        return connect_trio(addresses, tls_dir, nearest)

    return DatabaseContext(lambda: connect_blocking(addresses, tls_dir, nearest), tasks)


def is_address(target: object) -> bool:
    """Does this text name nodes, or anything else on a network, and not a directory?"""
    return isinstance(target, str) and ("://" in target or (":" in target and "/" not in target))


def is_nearest(reads: str) -> bool:
    """Is it the nearest replica that answers? Raises ValueError for what says neither."""
    if reads not in get_args(ReadMode):
        raise ValueError(f"reads are answered by the 'leader' or by the 'nearest' replica, not by {reads!r}")
    return reads == "nearest"
