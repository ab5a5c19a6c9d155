"""Errors of floor 1: surprises, never expected outcomes (those are replies, values).

Owns the classes that a person may meet when a node cannot start or must stop.
Does not own: `Aborted`, `OutcomeUnknown`, `Unavailable` (txn/protocol/errors.py). Read next: node/protocol/state_machine.py.
"""

# The advice that ends every report of damaged storage. A node cannot tell whether it holds the only copy of some data,
# so the advice must never be to delete or overwrite anything.
RECOVERY_ADVICE = (
    "keep this data directory, because it may hold the only copy of some data. If `argosy status` shows that the other "
    "nodes have a quorum for every range, start this node on a new, empty directory and let it join again with --join. "
    "Otherwise restore a backup into a new directory, or see `argosy recover --help`"
)


class NodeError(Exception):
    """A node cannot go on or cannot start; the text says what happened, where, and what to do."""


class DirectoryError(NodeError):
    """The directory belongs to another cluster or node, is in use, or is from a newer version."""


class DirectoryInUse(DirectoryError):
    """Another process, or another part of this one, has the directory open."""


class DiskError(NodeError):
    """A disk refused or lost something; the node stops, since what it holds can no longer be trusted."""


class CorruptionError(DiskError):
    """Stored data failed a checksum or a structural check. `problem` is the finding alone, without advice."""

    def __init__(self, message: str, problem: str = "") -> None:
        super().__init__(message)
        self.problem = problem or message


class UpgradeNeeded(DiskError):
    """The state store has an older format, which `node/storage/integrity/repair.py` upgrades."""


class Malformed(NodeError):
    """Bytes from outside (network, file) that do not have the promised form; nothing was done with them."""


class VersionMismatch(Malformed):
    """They are frames of another version."""


class AddressError(NodeError):
    """An address cannot be used: a port in use, a name that does not resolve, nobody who answers."""
