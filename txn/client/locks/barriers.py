"""Barriers, which keep new writers from outdating the reads of a large transaction (rule N16)."""

from contextlib import suppress
from math import ceil
from typing import Final

from argosy.node.base.coroutine import Coro
from argosy.node.base.errors import PermissionDenied
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.locks.locker import unrequested
from argosy.txn.contention.modes import (
    EXCLUSIVE_MODES,
    NO_MODES,
    PREFIX_BARRIER,
    PREFIX_SHARE,
    PREFIX_SHARE_ROW_EXCLUSIVE,
)
lazy from argosy.txn.client.transaction import KvTransaction

BRIEF_WAIT_SECONDS: Final = 0.4  # So short a wait is never reported, and cannot complete a deadlock (rule N6).


def raise_barrier(transaction: "KvTransaction", prefix: bytes) -> Coro[None]:
    """Keep new writers out of a prefix of range keys, and give the open ones some time to end.

    The attempt wants the barrier afterwards, even if it could not get one. Raises like `HeldLocks.acquire`.
    """
    state = transaction.state
    held = locks_of(transaction)
    can_repeat = state.is_read_committed or state.is_committing  # An open writer then costs only another run.
    with suppress(PermissionDenied):
        # As an open writer, the request passes other barriers.
        wait = held.acquire_prefix(prefix, PREFIX_BARRIER, inside=EXCLUSIVE_MODES if can_repeat else NO_MODES)
        yield from unrequested(wait, state.locker, prefix)
        position = held.position
        mode = PREFIX_SHARE if state.is_committing else PREFIX_SHARE_ROW_EXCLUSIVE
        for _ in range(1 if can_repeat else ceil(state.timeout / BRIEF_WAIT_SECONDS)):
            if (yield from held.try_acquire_prefix(prefix, mode, BRIEF_WAIT_SECONDS)) is not None:
                break
        held.restore(position)
        yield from held.reduce([prefix])
    held.want_barrier(prefix)


def wants_barrier(transaction: "KvTransaction", prefix: bytes) -> bool:
    """Return whether `raise_barrier` was called for a prefix, and not undone. The barrier may have given way since."""
    lock = locks_of(transaction).wanted.get(prefix)
    return lock is not None and bool(lock.wanted & PREFIX_BARRIER)
