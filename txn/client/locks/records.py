"""The records in which a client keeps track of its locks. mypyc cannot compile them, so they have their own module."""

from collections.abc import Container

from argosy.node.base.codec import FastStruct, field
from argosy.txn.contention.lock_messages import SKIPPED, KeysLocked, LockKeys
from argosy.txn.contention.modes import NO_MODES, Modes


class Lock(FastStruct):
    """An attempt's lock on one key or prefix.

    The record exists from the first request on, because a request can take effect although its reply is lost.

    `held` and `wanted` differ when a statement starts again: the attempt no longer relies on the locks of the first
    run, but keeps them, so that the second run does not lose its place to a waiter.
    """

    held: Modes = NO_MODES  # the modes that a node has granted
    wanted: Modes = NO_MODES  # the modes that the attempt relies on, and that its commit therefore checks
    missed: Modes = NO_MODES  # the modes for which a node has had no room
    # The key has not changed since this timestamp, unless the lock was lost or is only KEY_SHARE.
    valid_from: int = 0
    # The committed value since `valid_from`, if `is_value_known`. None means that the key does not exist.
    value: bytes | None = None
    is_value_known: bool = False


class Scope(FastStruct):
    """A summary of an attempt's locks under a prefix that others may lock as a whole, such as that of a table."""

    modes: Modes = NO_MODES  # all modes that the attempt holds on the prefix or on keys under it
    # The modes of its keys in the attempt's `KeyLog`, each with the length of that log before their first entry.
    logged: dict[Modes, int] = field(default_factory=dict)
    stale_runs: int = 0  # how often a large statement on these keys has had to start again


class Demand(FastStruct):
    """The terms on which a caller asks for locks."""

    modes: Modes
    scope: Scope
    wait: bool = True
    limit: int = 0  # If this is not 0, at most so many keys are locked, and those that are not free are skipped.
    will_write: bool = False  # whether the caller writes the keys, which then need no marks
    is_bulk: bool = False  # whether the keys join the attempt's log, and get no records (rule N10)


class Answer(FastStruct):
    """A request for locks on keys, with its reply."""

    message: LockKeys
    reply: KeysLocked

    def skipped_keys(self) -> list[bytes]:
        """Return the keys that were not free."""
        return [key for key, found in zip(self.message.keys, self.reply.states, strict=False) if found == SKIPPED]

    def only(self, keys: Container[bytes]) -> KeysLocked:
        """Return the reply as if all but `keys` had been skipped."""
        pairs = zip(self.message.keys, self.reply.states, strict=True)
        return self.reply.replace(states=bytes([found if key in keys else SKIPPED for key, found in pairs]))


class Acquired(FastStruct):
    """The result of a request for locks."""

    keys: list[bytes] = field(default_factory=list)
    # Whether the attempt's snapshot may show an outdated state of a key, which a newer snapshot would not.
    is_stale: bool = False
    lacks_room: bool = False  # whether a node holds no lock for some of the keys, although they were free (rule N15)
    # For some of the keys, whether they had a committed value when they were locked.
    exists: dict[bytes, bool] = field(default_factory=dict)


class EarlierModes(FastStruct):
    """An entry of the undo log: the modes that were wanted on a key before the attempt asked for more."""

    key: bytes
    wanted: Modes
    position: int  # that of the attempt's locks before this entry
