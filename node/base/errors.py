"""Exceptions of the node layer, raised when a node cannot start or must stop.

Expected outcomes of requests are replies, not exceptions. The errors of transactions are in txn/protocol/errors.py.
"""

# The advice that ends every report of damaged storage. A node cannot tell whether it holds the only copy of some data,
# so the advice must never be to delete or overwrite anything.
RECOVERY_ADVICE = (
    "keep this data directory, because it may hold the only copy of some data. If `argosy status` shows that the other "
    "nodes have a quorum for every range, start this node on a new, empty directory and let it join again with --join. "
    "Otherwise restore a backup into a new directory, or see `argosy recover --help`"
)


class NodeError(Exception):
    """A node cannot start or continue. The message says what happened, where, and what to do."""


class DirectoryError(NodeError):
    """The data directory belongs to another cluster or node, is in use, or was written by a newer version."""


class DirectoryInUse(DirectoryError):
    """The data directory is already open, in this process or another."""


class DiskError(NodeError):
    """A disk operation failed or lost data. The node stops, because its storage cannot be trusted."""


class CorruptionError(DiskError):
    """Stored data failed a checksum or a structural check. `problem` is the finding alone, without advice."""

    def __init__(self, message: str, problem: str = "") -> None:
        super().__init__(message)
        self.problem = problem or message


class UpgradeNeeded(DiskError):
    """The state store has an older format, which `node/storage/integrity/repair.py` upgrades."""


class Malformed(NodeError):
    """Bytes from the network or a file do not have the expected format. They had no effect."""


class VersionMismatch(Malformed):
    """The peer sends frames of another protocol version."""


class AddressError(NodeError):
    """An address cannot be used: the port is taken, the name does not resolve, or no node answers."""
