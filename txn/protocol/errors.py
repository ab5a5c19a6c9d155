"""The exceptions that database operations raise to applications.

Internally, expected outcomes are replies (`txn/protocol/replies.py`). They become exceptions only at the client. Errors
in starting and stopping a node are in `node/base/errors.py`.
"""

from argosy.node.base.errors import ArgosyError as ArgosyError
from argosy.node.base.errors import public

SNAPSHOT_TOO_OLD_MESSAGE = (
    "snapshot too old: it predates the retention period (retention_seconds, one hour by default); "
    "retry with a shorter transaction or scan, or increase the retention period"
)
QUORUM_HINT = "check that a majority of the nodes is running and reachable"
NO_TIMESTAMP_MESSAGE = f"timed out waiting for a timestamp from the placement driver; {QUORUM_HINT}"


@public
class Aborted(ArgosyError):
    """The transaction was aborted, and none of its writes will ever be visible. Retrying is safe.

    If the cause was a conflict, `key` is a key that another transaction changed after this one read it, or that another
    transaction was writing. Otherwise `key` is empty.
    """

    def __init__(self, why: str, key: bytes | None = None) -> None:
        super().__init__(why)
        self.key = key or b""


@public
class OutcomeUnknown(ArgosyError):
    """The write may have been applied, or may be applied later.

    No node that knew the outcome responded in time. Check the data before retrying, unless applying the write twice is
    harmless.
    """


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
    """Bytes are not a packed key, or a mapping's codec cannot decode a stored value. Nothing was changed."""


# The failures of one key-value operation, after which the node or connection is still usable.
OPERATION_ERRORS = (Aborted, OutcomeUnknown, Unavailable, BadInput)
