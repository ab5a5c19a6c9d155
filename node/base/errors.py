"""The base class of all errors, and the exceptions raised when a node cannot start or must stop.

Expected outcomes of requests are replies, not exceptions. The errors of transactions are in txn/protocol/errors.py.
"""

from typing import Any

# The advice that ends every report of damaged storage. A node cannot tell whether it holds the only copy of some data,
# so the advice must never be to delete or overwrite anything.
RECOVERY_ADVICE = (
    "keep this data directory, because it may hold the only copy of some data. If `argosy status` shows that the other "
    "nodes have a quorum for every range, start this node on a new, empty directory and let it join again with --join. "
    "Otherwise restore a backup into a new directory, or see `argosy recover --help`"
)


def public[ErrorClass: type[Exception]](error_class: ErrorClass) -> ErrorClass:
    """Make tracebacks and pickles name an exception as `argosy.<name>`. It must be listed in `argosy.__all__`."""
    error_class.__module__ = "argosy"
    return error_class


@public
class ArgosyError(Exception):
    """The base class of all errors that Argosy defines.

    Code that can continue after a failed operation must not catch this class, because it includes `NodeError`.
    """

    def __reduce__(self) -> tuple[Any, ...]:
        """Support pickling. The default calls the constructor with `args`, which fails if a subclass takes others."""
        return _restore_error, (type(self), self.args), vars(self)


def _restore_error(error_class: type[ArgosyError], arguments: tuple[object, ...]) -> ArgosyError:
    return error_class.__new__(error_class, *arguments)


class RequestRejected(ArgosyError):
    """A node refused a request before it had any effect. The router raises this instead of retrying."""


@public
class ClusterTooOld(RequestRejected):
    """The operation needs a later cluster version, or nodes of a later release. It had no effect."""


@public
class PermissionDenied(RequestRejected):
    """The roles of `user` do not permit the operation. It had no effect, and retrying cannot help."""

    def __init__(self, message: str, user: str = "") -> None:
        super().__init__(message)
        self.user = user


@public
class InternalError(RequestRejected):
    """The operation met a bug in a node, whose log says where. It had no effect, and is not retried."""


@public
class NodeError(ArgosyError):
    """A node cannot start or continue. The message says what happened, where, and what to do."""


@public
class DirectoryError(NodeError):
    """The data directory belongs to another cluster or node, is in use, or was written by a newer version."""


@public
class DirectoryInUse(DirectoryError):
    """The data directory is already open, in this process or another."""

    _is_this_process = False


@public
class DiskError(NodeError):
    """A disk operation failed or lost data. The node stops, because its storage cannot be trusted."""


@public
class CorruptionError(DiskError):
    """Stored data failed a checksum or a structural check. `problem` is the finding alone, without advice."""

    def __init__(self, message: str, problem: str = "") -> None:
        super().__init__(message)
        self.problem = problem or message


class UpgradeNeeded(DiskError):
    """The state store has an older format, which `node/storage/integrity/repair.py` upgrades."""


class Malformed(NodeError):
    """Bytes from the network or a file do not have the expected format. They had no effect."""


class InvalidMessage(Malformed):
    """A message of a known class whose fields violate its constraints."""


class UnknownMessage(Malformed):
    """A message of a later release: its tag is unknown, or it sets a field that is. `problem` says which."""

    def __init__(self, message: str, problem: str = "") -> None:
        super().__init__(message)
        self.problem = problem or message


class VersionMismatch(Malformed):
    """The peer sends frames of another protocol version."""


@public
class AddressError(NodeError):
    """An address cannot be used: the port is taken, the name does not resolve, or no node answers."""
