"""The plain, synchronous form: `Database` and `Transaction`.

Owns what a caller sees: bytes in and out, text as UTF-8, `db[key]`, blocks that commit. Does not own what an
operation does (txn/client/database.py, txn/client/transaction.py: flows) nor what carries a flow to its end (a `Runner`, of
argosy/runtime/embedded.py or argosy/runtime/remote.py). argosy/api/asynchronous.py is the same with awaits. Read next: txn/client/database.py.
"""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from inspect import iscoroutine, isgeneratorfunction
from typing import Any, Concatenate, ParamSpec, Protocol, TypeVar, overload

from argosy.api.arguments import BytesOrStr, as_bytes, as_keys, as_span, chunk_rows
from argosy.api.retry import RetryLoop
from argosy.node.base.coroutine import Coro, Send
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase as Core
from argosy.txn.client.transaction import KvTransaction as Attempt
from argosy.txn.protocol.errors import Aborted

T = TypeVar("T")
P = ParamSpec("P")
Row = tuple[bytes, bytes]


class Runner(Protocol):
    """Carries flows to their end in the calling thread."""

    def try_read(self, instruction: Send) -> Any:
        """The reply to a query, if it can be had at once; None where a flow has to ask."""
        ...

    def run(self, coroutine: Coro[T]) -> T:
        """The flow's result, or its exception."""
        ...


class KeyValueBase:
    """What a database and a transaction have in common: reads, and keys in brackets."""

    _runner: Runner
    _reader: Core | Attempt  # what is asked for a single key

    @overload
    def get(self, key: BytesOrStr) -> bytes | None: ...

    @overload
    def get(self, key: BytesOrStr, default: T) -> bytes | T: ...

    def get(self, key: BytesOrStr, default: Any = None) -> Any:
        """The value, or `default`."""
        value = self._runner.run(self._reader.get(as_bytes(key)))
        return default if value is None else value

    def put(self, key: BytesOrStr, value: BytesOrStr) -> None:
        """Write a value."""
        raise NotImplementedError

    def delete(self, key: BytesOrStr) -> None:
        """Remove a key, whether it is there or not."""
        raise NotImplementedError

    def _read_txn(self) -> Attempt:
        """The snapshot of reads of several keys."""
        raise NotImplementedError

    def get_many(self, keys: Iterable[BytesOrStr]) -> list[bytes | None]:
        """The values, in the order of the keys, all of one moment."""
        return self._runner.run(self._read_txn().get_many(as_keys(keys)))

    def scan(
        self,
        start: BytesOrStr = b"",
        end: BytesOrStr | None = None,
        *,
        prefix: BytesOrStr | None = None,
        reverse: bool = False,
        limit: int | None = None,
    ) -> Iterator[Row]:
        """Rows with start <= key < end (`end` None: to the last), in key order or in reverse, at most `limit`.

        With `prefix` only those whose key begins with it: `db.scan(prefix="user/")`.
        They are fetched page by page while you iterate, all from one snapshot.
        """
        attempt, (first, last) = self._read_txn(), as_span(start, end, prefix)
        while True:
            page = self._runner.run(attempt.scan_page(first, last, limit, reverse))
            yield from page.rows
            if limit is not None:
                limit -= len(page.rows)
            if page.resume_key is None or limit == 0:
                return
            if reverse:
                last = page.resume_key
            else:
                first = page.resume_key

    def __getitem__(self, key: BytesOrStr) -> bytes:
        value = self.get(key)
        if value is None:
            raise KeyError(key)
        return value

    def __setitem__(self, key: BytesOrStr, value: BytesOrStr) -> None:
        self.put(key, value)

    def __delitem__(self, key: BytesOrStr) -> None:
        self.delete(key)

    def __contains__(self, key: BytesOrStr) -> bool:
        return self.get(key) is not None

    __iter__ = None  # else Python would ask for db[0], db[1] and so on: `scan` is what iterates


class Transaction(KeyValueBase):
    """One attempt: reads one snapshot and its own writes; its writes show after the commit, all or nothing."""

    def __init__(self, attempt: Attempt, runner: Runner) -> None:
        self._txn = self._reader = attempt
        self._runner = runner

    def _read_txn(self) -> Attempt:
        return self._txn

    @property
    def timestamp(self) -> int:
        """Where it stands: all of its reads, and after the commit its writes (0: it has read nothing yet).

        `Database.snapshot` takes it as `at`.
        """
        return self._txn.timestamp

    def put(self, key: BytesOrStr, value: BytesOrStr) -> None:
        """Write a value at the commit. Raises BadInput, which names the limit."""
        self._txn.put(as_bytes(key), as_bytes(value))

    def delete(self, key: BytesOrStr) -> None:
        """Remove a key at the commit, whether it is there or not."""
        self._txn.delete(as_bytes(key))


class Database(KeyValueBase):
    """A database; any number of threads may use it at once.

    Every operation raises `Unavailable` if nobody can be asked in time; a write `OutcomeUnknown` if it may have
    happened. A single `put` or `delete` is a transaction of its own. Ctrl-C ends an operation, and `db` goes on; so
    does what your own handlers of signals raise. Nothing more is sent for it then, but a write that has left may still
    happen. In the middle of an operation no handler can use the database.
    """

    def __init__(self, core: Core, runner: Runner) -> None:
        self._core = self._reader = core
        self._runner = runner

    @property
    def router(self) -> Router:
        """How other front ends over the same node or connection reach it."""
        return self._core.router

    @property
    def runner(self) -> Runner:
        """What carries their flows to the end."""
        return self._runner

    def _read_txn(self) -> Attempt:
        return self._core.begin()

    def put(self, key: BytesOrStr, value: BytesOrStr) -> None:
        """Write a value."""
        self._runner.run(self._core.put(as_bytes(key), as_bytes(value)))

    def delete(self, key: BytesOrStr) -> None:
        """Remove a key, whether it is there or not."""
        self._runner.run(self._core.delete(as_bytes(key)))

    @contextmanager
    def transaction(self) -> Iterator[Transaction]:
        """`with db.transaction() as tx:` commits at the end of the block, and does nothing if the block raises.

        Raises `Aborted` at the end if it did not happen; `run` tries that again for you.
        """
        attempt = self._core.begin()
        try:
            yield Transaction(attempt, self._runner)
            self._runner.run(attempt.commit())
        finally:
            attempt.rollback()

    @contextmanager
    def snapshot(self, at: int | None = None, *, staleness: float = 0.0) -> Iterator[Transaction]:
        """`with db.snapshot(staleness=10) as past:` reads everything as of one time, and writes nothing.

        The time is `at`, the `timestamp` of a transaction or snapshot, or such that all is seen that was acknowledged
        more than `staleness` seconds before the call. It reads from the nearest replica, and only where that cannot
        answer from the leader; the staler it may be, the less anybody waits for it. Raises BadInput for a time to come,
        and `Aborted`, when it reads, for one that is kept no longer.

        `at` is rounded up to the end of its tick, so a commit just after it may show: the snapshot's own `timestamp`
        says where it stands.
        """
        attempt = self._runner.run(self._core.snapshot(at, staleness))
        try:
            yield Transaction(attempt, self._runner)
        finally:
            attempt.rollback()

    def run(self, function: Callable[Concatenate[Transaction, P], T], *arguments: P.args, **named: P.kwargs) -> T:
        """`function(transaction, …)`, committed; again from its start whenever it was certainly aborted.

        So it should do nothing but read, compute and write in the transaction. Returns what it returned.
        """
        if isgeneratorfunction(function):
            raise TypeError(f"{function} has a yield, so nothing of it would run: let it return")
        retries = RetryLoop(self._core)
        while True:
            attempt = retries.begin()
            try:
                result = function(Transaction(attempt, self._runner), *arguments, **named)
                if iscoroutine(result):  # nothing of it has run
                    result.close()
                    raise TypeError(f"{function} is async, and wants a database that was entered with `async with`")
                self._runner.run(attempt.commit())
                return result
            except Aborted as error:
                pause = retries.backoff_or_raise(attempt, error)
            finally:
                attempt.rollback()
            self._runner.run(pause)

    def batch(
        self, rows: Iterable[tuple[BytesOrStr, BytesOrStr]], progress: Callable[[int], None] | None = None
    ) -> int:
        """Write many rows, fastest if they ascend by key; not one transaction, but each row is safe when this returns.

        They are taken portion by portion, and may come from this very database. Of rows with the same key the last one
        stands. `progress` is told after each portion how many stand. Returns their number. After an exception some may
        stand; loading the same rows again is harmless.
        """
        written = 0
        for chunk in chunk_rows(rows):
            written += self._runner.run(self._core.bulk_load(chunk))
            if progress is not None:
                progress(written)
        return written
