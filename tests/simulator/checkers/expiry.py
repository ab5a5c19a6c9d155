"""A checker that replays all writes of expiring keys, and the ends of their leases, in the order of their timestamps.

The MVCC model has checked that clients saw this order. The replay derives each key's lease from the operations and the
attachment rows alone, so it does not trust the names in the versions.

- A write sets, keeps or removes the lease as its caller has asked (rules E5 and E11).
- The cluster deletes a key only once, and only after the lease that it then has has ended (rules E6 and E12).
- No key outlives the record of its lease.
"""

from collections.abc import Callable, Mapping
from enum import Enum

from argosy.ranges.base.keys import ATTACHMENT_PREFIX
from argosy.ranges.state.version_rows import version_value
from argosy.testing.checkers.history import Violation
from argosy.txn.leases.records import attachment_lease_id, is_live, record_range_key

History = list[tuple[int, bytes | None]]  # the timestamps and values of a key, oldest first


class Effect(Enum):
    """The effect that a caller has asked a write to have on the lease."""

    SET = "set"
    KEEP = "keep"  # A new key gets a TTL.
    ADD = "add"  # The lease is kept, and a new key is permanent.
    REMOVE = "remove"


# The function takes a write's timestamp, and the values before and after it. It returns None for an expiry.
EffectOf = Callable[[int, bytes | None, bytes | None], Effect | None]


class ExpiryReplay:
    """The replay of the stored `versions`, which are rows by range key and timestamp."""

    def __init__(self, versions: Mapping[bytes, Mapping[int, bytes]]) -> None:
        self._versions = versions
        self._attached = {
            (value, ts): attachment_lease_id(row_key[1:])
            for row_key in versions
            if row_key.startswith(ATTACHMENT_PREFIX)
            for ts, value in self.history(row_key)
        }

    def history(self, key: bytes) -> History:
        """Return all versions of a range key."""
        return [(ts, version_value(row)) for ts, row in sorted(self._versions.get(key, {}).items())]

    def check_key(self, key: bytes, effect_of: EffectOf) -> None:
        """Replay one range key, once all leases are gone."""
        lease_id = 0
        before = None
        for ts, value in self.history(key):
            record = self.history(record_range_key(lease_id))
            has_ended = any(at <= ts and not is_live(state) for at, state in record)
            if any(at < ts and state is None for at, state in record):
                raise Violation(f"{key!r} has outlived the record of its lease {lease_id} until {ts}")
            effect = effect_of(ts, before, value)
            attached_id = self._attached.get((key, ts), 0)
            if effect is None and not has_ended:
                raise Violation(f"{key!r} was deleted at {ts}, when it had no lease that had ended")
            if effect in (Effect.KEEP, Effect.ADD) and before is not None:
                if attached_id not in (0, lease_id) and not has_ended:
                    raise Violation(f"a write of {key!r} at {ts} replaced the lease {lease_id} that it had to keep")
                lease_id = attached_id or lease_id
            elif bool(attached_id) != (effect in (Effect.SET, Effect.KEEP)):
                raise Violation(f"a write of {key!r} at {ts} has the lease {attached_id}, despite {effect}")
            else:
                lease_id = attached_id
            before = value
        if lease_id:
            raise Violation(f"{key!r} has outlived its lease {lease_id}")
