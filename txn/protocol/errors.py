"""The exceptions that database operations raise to applications.

Internally, expected outcomes are replies (`txn/protocol/replies.py`). They become exceptions only at the client. Errors
in starting and stopping a node are in `node/base/errors.py`.
"""

from typing import Any

from argosy.node.base.errors import ArgosyError as ArgosyError
from argosy.node.base.errors import ClusterTooOld as ClusterTooOld
from argosy.node.base.errors import InternalError as InternalError
from argosy.node.base.errors import PermissionDenied as PermissionDenied
from argosy.node.base.errors import RequestRejected as RequestRejected
from argosy.node.base.errors import public

SNAPSHOT_TOO_OLD_MESSAGE = (
    "snapshot too old: it predates the retention period (retention_seconds, one hour by default), and it was "
    "idle, outlasted max_hold_seconds or met a full disk; "
    "retry with a shorter transaction or scan, or increase the retention period"
)
QUORUM_HINT = "check with `argosy status` that each Raft group can reach a majority of its replicas"
NO_TIMESTAMP_MESSAGE = f"timed out waiting for a timestamp from the placement driver; {QUORUM_HINT}"


@public
class Aborted(ArgosyError):
    """The transaction was aborted, and none of its writes will ever be visible. Retrying is safe.

    If the cause was a conflict, `key` is a key that another transaction changed after this one read it, or that another
    transaction was writing. Otherwise `key` is empty.
    """

    is_blocked = False  # whether the commit met a lock or an intent on `key`, and not a change
    is_behind_lock = False  # whether a lock or a protected turn has refused a prewrite there (rule N3)
    is_behind_turn = False  # whether that was a protected turn, after which its writes are next (rule Q4)
    space = b""  # the first byte of the range key of `key`, if a commit has reported that

    def __init__(self, why: str, key: bytes | None = None) -> None:
        super().__init__(why)
        self.key = key or b""


@public
class Deadlock(Aborted):
    """The transaction was aborted, because it waited for the lock on `key` in a cycle of waiting transactions.

    `process_ids` names the members of the cycle that are PostgreSQL connections, and has a 0 for any other.
    """

    def __init__(self, key: bytes, process_ids: tuple[int, ...] = (), name: str = "") -> None:
        name = name or f"key {key!r}"
        super().__init__(f"transaction aborted by a deadlock while it waited for {name}; retry it", key)
        self.process_ids = process_ids


@public
class LockTimeout(ArgosyError):
    """Another transaction held the lock on `key` for longer than the timeout.

    Nothing was written. The transaction stays open with the locks that it had before, and `run` does not retry it.
    """

    def __init__(self, why: str, key: bytes = b"") -> None:
        super().__init__(why)
        self.key = key


@public
class OutcomeUnknown(ArgosyError):
    """The write may have been applied, or may be applied later.

    No node that knew the outcome responded in time. Pass `ticket` to `Database.outcome` to learn what happened, in this
    process or another. `ticket` is empty if the error did not come from a key-value write.
    """

    ticket = b""


@public
class Unavailable(ArgosyError):
    """No leader responded in time, the cluster is overloaded, or its disks are full. Nothing was written."""


@public
class BadInput(ArgosyError, ValueError):
    """An argument is invalid or exceeds a limit. Nothing was sent."""


@public
class BadType(BadInput, TypeError):
    """An argument has the wrong type. Nothing was sent."""


@public
class DecodeError(BadInput):
    """Bytes are not a packed key, or a mapping's codec cannot decode a stored value. Nothing was changed.

    `key` is the key of the item, or None if the error concerns no single item.
    """

    def __init__(self, why: str, key: Any = None) -> None:
        super().__init__(why)
        self.key = key


@public
class VersionMismatch(ArgosyError):
    """A conditional write was refused, because the key has another version. Nothing was written.

    `value` and `version` are what the key held instead, or None and 0 if it did not exist.
    """

    def __init__(self, value: bytes | None, version: int) -> None:
        found = f"has version {version}" if version else "does not exist"
        super().__init__(f"version mismatch: the key {found}; nothing was written")
        self.value = value
        self.version = version


@public
class NotACounter(ArgosyError):
    """The value is not a signed 64-bit integer, or the sum would not be one. Nothing was written."""


@public
class OutOfBounds(ArgosyError):
    """An add was refused, because its sum would be below its minimum or above its maximum. Nothing was written.

    `value` is the number that `key` held.
    """

    def __init__(self, why: str, key: bytes, value: int) -> None:
        super().__init__(why)
        self.key = key
        self.value = value


@public
class HistoryCollected(ArgosyError):
    """The requested history is older than the retention period. `safe_point` is the GC bound, or 0 if it is unknown."""

    def __init__(self, safe_point: int, message: str = "") -> None:
        super().__init__(
            message
            or f"the history before timestamp {safe_point} has been garbage collected; read the current data and "
            "continue from there, or increase the retention period (retention_seconds)"
        )
        self.safe_point = safe_point


@public
class LeaseExpired(ArgosyError):
    """The lease has expired or was revoked. Its keys are deleted, and it cannot be renewed."""


@public
class LockLost(ArgosyError):
    """A lock was lost during its `with` block, or before the commit that it guards, which has then written nothing."""


# The failures of one key-value operation, after which the node or connection is still usable.
OPERATION_ERRORS = (
    Aborted,
    OutcomeUnknown,
    Unavailable,
    BadInput,
    VersionMismatch,
    NotACounter,
    OutOfBounds,
    HistoryCollected,
    LeaseExpired,
    LockLost,
    LockTimeout,
    PermissionDenied,
    ClusterTooOld,
    InternalError,
)
