"""The failures of etcd's API. Clients match the status codes and the texts, so those are etcd's wherever it has one."""

from typing import Final

from argosy.txn.protocol import errors

# gRPC status codes
UNKNOWN: Final = 2
INVALID_ARGUMENT: Final = 3
NOT_FOUND: Final = 5
PERMISSION_DENIED: Final = 7
RESOURCE_EXHAUSTED: Final = 8
FAILED_PRECONDITION: Final = 9
OUT_OF_RANGE: Final = 11
INTERNAL: Final = 13
UNAVAILABLE: Final = 14


class EtcdError(errors.ArgosyError):
    """A failure with the gRPC status `code` and the text `message`."""

    code = UNKNOWN
    message = ""

    def __init__(self, message: str = "") -> None:
        self.message = message or self.message
        super().__init__(self.message)


class InvalidRequest(EtcdError):
    """The request is malformed or exceeds a limit."""

    code = INVALID_ARGUMENT


class KeyNotFound(InvalidRequest):
    """A put is to keep the value or the lease of a key that does not exist."""

    message = "etcdserver: key not found"


class EmptyWatchRange(InvalidRequest):
    """The end of a watch's span is not above its start. etcd reports this as the reason of a canceled watch."""

    message = "mvcc: watcher range is empty"


class ResponseTooLarge(EtcdError):
    """The keys that a request selects do not fit in one response."""

    code = RESOURCE_EXHAUSTED


class Compacted(EtcdError):
    """The revision is below the compacted one, or older than the retention period."""

    code = OUT_OF_RANGE
    message = "etcdserver: mvcc: required revision has been compacted"


class FutureRevision(EtcdError):
    """The revision has not been reached yet."""

    code = OUT_OF_RANGE
    message = "etcdserver: mvcc: required revision is a future revision"


class LeaseNotFound(EtcdError):
    """The lease has ended, or never existed."""

    code = NOT_FOUND
    message = "etcdserver: requested lease not found"


class LeaseExists(EtcdError):
    """The chosen id belongs to another lease."""

    code = FAILED_PRECONDITION
    message = "etcdserver: lease already exists"


class LeaseTtlTooLarge(EtcdError):
    """The TTL exceeds etcd's limit."""

    code = OUT_OF_RANGE
    message = "etcdserver: too large lease TTL"


class SessionExpired(EtcdError):
    """The key of a waiter was deleted before its turn came."""

    message = "mutex: session is expired"


class NotLeader(EtcdError):
    """The key of a proclamation no longer exists."""

    message = "election: not leader"


class NoLeader(EtcdError):
    """The election has no candidate."""

    message = "election: no leader"


class NotPermitted(EtcdError):
    """The user's roles do not cover the request."""

    code = PERMISSION_DENIED
    message = "etcdserver: permission denied"


class TimedOut(EtcdError):
    """The cluster did not complete the request. As in etcd, a write may still have been applied."""

    code = UNAVAILABLE
    message = "etcdserver: request timed out"


class NotCapable(EtcdError):
    """The cluster version is too low."""

    code = FAILED_PRECONDITION


class Internal(EtcdError):
    """The request met a bug in a node."""

    code = INTERNAL


def as_etcd_error(error: errors.ArgosyError) -> EtcdError:
    """Return the form in which an etcd client gets an error that a coroutine of this package has raised."""
    if isinstance(error, EtcdError):
        return error
    if isinstance(error, errors.PermissionDenied):
        return NotPermitted()
    if isinstance(error, errors.ClusterTooOld):
        return NotCapable(f"argosy: {error}")
    if isinstance(error, errors.InternalError):
        return Internal(f"argosy: {error}")
    if isinstance(error, errors.LeaseExpired):
        return LeaseNotFound()
    if isinstance(error, errors.BadInput):
        return InvalidRequest(f"argosy: {error}")
    return TimedOut()
