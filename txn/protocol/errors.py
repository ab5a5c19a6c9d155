"""The exceptions that database operations raise to applications.

Internally, expected outcomes are replies (`txn/protocol/replies.py`). They become exceptions only at the client. Errors
in starting and stopping a node are in `node/base/errors.py`.
"""

SNAPSHOT_TOO_OLD_MESSAGE = (
    "snapshot too old: it predates the retention period (retention_seconds, one hour by default); "
    "retry with a shorter transaction or scan, or increase the retention period"
)
QUORUM_HINT = "check that a majority of the nodes is running and reachable"
NO_TIMESTAMP_MESSAGE = f"timed out waiting for a timestamp from the placement driver; {QUORUM_HINT}"


class ArgosyError(Exception):
    """The base class of the errors of database operations."""


class Aborted(ArgosyError):
    """The transaction was aborted, and none of its writes will ever be visible. Retrying is safe.

    If the cause was a conflict, `key` is a key that another transaction changed after this one read it. Otherwise `key`
    is empty.
    """

    def __init__(self, why: str, key: bytes = b"") -> None:
        super().__init__(why)
        self.key = key


class OutcomeUnknown(ArgosyError):
    """The write may have been applied, or may be applied later.

    No node that knew the outcome responded in time. Check the data before retrying, unless applying the write twice is
    harmless.
    """


class Unavailable(ArgosyError):
    """No leader responded in time, the cluster is overloaded, or its disks are full. Nothing was written."""


class BadInput(ArgosyError, ValueError):
    """An argument is invalid or exceeds a limit. Nothing was sent."""


class BadType(BadInput, TypeError):
    """An argument has the wrong type. Nothing was sent."""
