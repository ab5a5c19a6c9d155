"""The hooks through which higher packages extend a connection and its transactions."""

from collections.abc import Callable
from math import inf
from typing import IO, Any, NamedTuple

from argosy.node.base.clock import wall_time
from argosy.node.base.coroutine import Coro
from argosy.node.base.scratch import open_temporary_file
from argosy.node.protocol.versions import CLUSTER_VERSIONS
from argosy.txn.protocol.config import TRANSACTION_BYTES_MAX, TRANSACTION_KEYS_MAX
lazy from argosy.txn.client.attempt.state import TxnState
lazy from argosy.txn.client.transaction import KvTransaction


def _do_nothing() -> None:
    pass


class MemoryLimits(NamedTuple):
    """The part of a transaction that stays in memory. Tests and the simulator lower it."""

    keys: int = TRANSACTION_KEYS_MAX  # of the write buffer, and likewise of the read set and of SQL's row locks
    size: int = TRANSACTION_BYTES_MAX  # the bytes of the keys and values in the write buffer
    batch_keys: int = 4_096  # the keys of a large transaction that are prewritten in one round
    open_file: Callable[[], IO[bytes]] = open_temporary_file  # for the writes beyond these limits


DEFAULT_LIMITS = MemoryLimits()


class ConnectionContext:
    """The state that the databases of all keyspaces of one connection share. The runtime sets the first three fields.

    - `clock` returns the present time on the router's clock. `Router.now` may instead be the time of the last step.
    - `wall_clock` returns the seconds since the Unix epoch, for the due times of queue items.
    - `keep_running` makes the driver run background coroutines between the application's calls, from then on.
    - `on_close` is work that the runtime runs before it closes the connection, last first. It must not stall.
    - `read_only_ts` covers all data of a read-only directory, and is otherwise 0. No later timestamp may leave the
      process, because the next writer uses it again.
    - `leases` is the connection's `LeaseClient`, once it has one (`txn/leases/client.py`).
    - `watches` is likewise its `WatchHub` (`txn/watch/hub.py`).
    - `recipes` is likewise its `RecipeClient` (`txn/recipes/client.py`).
    - `codec_checks` has the codec that each check of a mapping's or a queue's description has found.
    - `row_formats` has the `RowFormat` for the arguments of recent calls of `mapping`.
    - `extended_mappings` has the prefixes of the mappings in which it has read a field that its type does not know.
    - `is_simulated` means that the simulator runs the connection, so that nothing may use the real time.
    - `cluster_version` is what the placement driver has reported at `version_known_at`, or else the floor.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self.clock = clock
        self.wall_clock: Callable[[], float] = wall_time
        self.keep_running: Callable[[], None] = _do_nothing
        self.on_close: list[Callable[[], Coro[None]]] = []
        self.read_only_ts = 0
        self.leases: object = None
        self.watches: object = None
        self.recipes: object = None
        self.codec_checks: dict[str, str] = {}
        self.row_formats: dict[tuple[object, ...], Any] = {}
        self.extended_mappings: set[bytes] = set()
        self.is_simulated = False
        self.cluster_version, self.version_known_at = CLUSTER_VERSIONS.lowest, -inf

    def close(self) -> Coro[None]:
        """Run the work of `on_close`."""
        while self.on_close:
            yield from self.on_close.pop()()


class CommitHook:
    """Work that a transaction defers until its commit."""

    def on_write(self, range_key: bytes) -> None:
        """Note that the transaction has buffered another write or delete."""
        raise NotImplementedError

    def position(self) -> int:
        """Return a number for the present state. It is 0 for a new hook."""
        raise NotImplementedError

    def restore(self, position: int) -> None:
        """Return to an earlier `position`, because the writes since then were undone."""
        raise NotImplementedError

    def before_commit(self, transaction: "KvTransaction") -> Coro[None]:
        """Read and write in the transaction, which is about to commit. An exception prevents the commit."""
        raise NotImplementedError

    def may_send_adds(self, transaction: "KvTransaction") -> Coro[bool]:
        """Return whether the ranges can evaluate the transaction's adds (rule K6)."""
        raise NotImplementedError

    def on_sums_buffered(self, transaction: "KvTransaction") -> Coro[None]:
        """Read and write in the transaction, whose commit has just computed the sums itself (rule K8)."""
        raise NotImplementedError


class CommitGuard:
    """A condition that a transaction checks before it commits, and again if the commit is aborted (rule D2)."""

    def verify(self, transaction: "KvTransaction") -> Coro[None]:
        """Raise an exception unless the condition holds in the transaction's snapshot."""
        raise NotImplementedError

    def explain_abort(self, fresh: "KvTransaction") -> Coro[None]:
        """Raise an exception in place of Aborted if the condition no longer holds in `fresh`, a new transaction."""
        raise NotImplementedError


class Refusal(CommitGuard):
    """A guard that makes the commit raise `error`."""

    def __init__(self, error: Exception) -> None:
        self._error = error

    def verify(self, transaction: "KvTransaction") -> Coro[None]:
        """Raise the error."""
        raise self._error

    def explain_abort(self, fresh: "KvTransaction") -> Coro[None]:
        """Do nothing, because this guard never causes an abort."""
        yield from ()


class Revalidation:
    """The dependencies of a transaction that its read set does not express (rule N9).

    `key` is a range key whose change alone need not abort the transaction, such as the version of SQL's catalog.
    A conflict on a longer key with that prefix counts as one on `key`.
    """

    key = b""

    def read(self, transaction: "KvTransaction") -> Coro[None]:
        """Read `key` at a new snapshot. Raises Aborted if its change matters to the transaction."""
        raise NotImplementedError

    def recheck(self, transaction: "KvTransaction") -> Coro[None]:
        """Repeat the checks of a READ COMMITTED transaction at the snapshot of its commit. Raises Aborted."""
        raise NotImplementedError

    def scope_of(self, key: bytes) -> bytes | None:
        """Return the prefix under which each writer of an `Aborted.key` writes, as a range key, if there is one."""
        raise NotImplementedError

    def valid_until(self, state: "TxnState") -> int:
        """Return the highest timestamp at which the transaction can commit without `read` and `recheck`, or 0."""
        raise NotImplementedError
