"""The coordinator's part in checking the dependencies of a commit with locks (rule C9)."""

from bisect import bisect_left

from argosy.node.base.coroutine import Coro
from argosy.ranges.base.keys import key_weight
from argosy.ranges.base.messages import EpochNotMatch
from argosy.ranges.routing.fanout import for_keys
from argosy.ranges.routing.range_cache import RangeCache
from argosy.ranges.routing.router import MOVED, Router
from argosy.txn.coordinator.commit_state import CommitState
from argosy.txn.protocol.config import CHECK_KEYS_MAX
from argosy.txn.protocol.replies import KeysChecked
from argosy.txn.requests.check import dependency_holds
from argosy.txn.requests.locked_commit import CheckForCommit, LockedCommitRequest


def assign_dependencies(range_cache: RangeCache, txn: CommitState, request: LockedCommitRequest) -> dict[bytes, int]:
    """Give each dependency to its own write or to another one in its range. Returns those that have neither."""
    txn.owner_id = request.owner_id
    txn.max_commit_ts = request.max_commit_ts
    txn.checks = {}
    written = set(txn.keys)
    unassigned = {}
    for key, since_ts in zip(request.reads, request.since_ts, strict=True):
        write_key = key if key in written else _write_in_range_of(range_cache, txn.keys, key)
        if write_key is None:
            unassigned[key] = since_ts
        else:
            txn.checks.setdefault(write_key, {})[key] = since_ts
    return unassigned


def _write_in_range_of(range_cache: RangeCache, write_keys: tuple[bytes, ...], key: bytes) -> bytes | None:
    descriptor = range_cache.find(key)
    if descriptor is None:
        return None
    position = bisect_left(write_keys, descriptor.start)
    return write_keys[position] if position < len(write_keys) and write_keys[position] < descriptor.end else None


def check_dependencies(router: Router, txn: CommitState, since_ts: dict[bytes, int]) -> Coro[bool]:
    """Return whether dependencies, which are in key order, are known to hold at the transaction's `start_ts`."""

    def check(keys: tuple[bytes, ...]) -> Coro[bool | EpochNotMatch]:
        query = CheckForCommit(keys, tuple([since_ts[key] for key in keys]), txn.start_ts, txn.owner_id)
        result = yield from router.call(keys[0], query, txn.deadline - router.now(), follow_range_change=False)
        if isinstance(result.reply, EpochNotMatch):
            return MOVED
        return type(result.reply) is KeysChecked and all(map(dependency_holds, query.since_ts, result.reply.states))

    return all((yield from for_keys(router, list(since_ts), bytes, key_weight, check, CHECK_KEYS_MAX)))
