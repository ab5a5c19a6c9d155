"""A checker of TTL leases and their attached keys, against snapshots of all lease records and keys.

- No lease is seen expired while its holder may still rely on it, and none comes back (rules E2 to E4).
- A snapshot has a lease's record together with all of its keys, or neither (rules E5 to E7).
- A key that was written again without a lease survives (rule E5).
- A key with a TTL lasts for that long.

All times are true times.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from math import inf

from argosy.testing.checkers.history import Violation


@dataclass(slots=True)
class CheckedLease:
    """A lease whose grant was acknowledged at `granted_at`.

    `is_promised` returns whether the holder's `remaining` would be positive now, had it not heard of the expiry.
    """

    granted_at: float
    is_promised: Callable[[], bool]
    revoked: bool = False
    seen_dead: bool = False


@dataclass(frozen=True, slots=True)
class ExpectedKey:
    """A key that must have `value` from `since` to `until`, in every snapshot that has the record of `lease_id`.

    A `lease_id` of 0 stands for every snapshot.
    """

    value: bytes
    since: float
    lease_id: int = 0
    until: float = inf


class LeaseChecker:
    """The leases and keys that a workload knows about. Remove a key from `expected` before writing it again."""

    def __init__(self) -> None:
        self.leases: dict[int, CheckedLease] = {}
        self.expected: dict[bytes, ExpectedKey] = {}
        self.snapshots = 0

    def record_dead(self, lease_id: int) -> None:
        """Record that a lease was found expired or gone, and check that its holder no longer relies on it."""
        self.leases[lease_id].seen_dead = True
        self.check_promise(lease_id)

    def check_promise(self, lease_id: int) -> None:
        """Check that a lease that has expired has no time remaining for its holder."""
        lease = self.leases[lease_id]
        if lease.seen_dead and not lease.revoked and lease.is_promised():
            raise Violation(f"lease {lease_id} has expired, but its holder still has time remaining")

    def check_snapshot(
        self,
        begin: float,
        end: float,
        is_live: Mapping[int, bool],
        rows: Mapping[bytes, bytes],
        lease_by_key: Mapping[bytes, int],
    ) -> None:
        """Check a snapshot that was taken between `begin` and `end`, which is now.

        `is_live` has an item for each record, and `lease_by_key` for each key whose last write had a lease.
        """
        self.snapshots += 1
        known = {lease_id for lease_id, lease in self.leases.items() if lease.granted_at < begin}
        for lease_id in sorted(known):
            if not is_live.get(lease_id):
                self.record_dead(lease_id)
        for key, lease_id in lease_by_key.items():
            if lease_id in known and lease_id not in is_live:
                raise Violation(f"{key!r} is attached to lease {lease_id}, whose record is gone")
        for key, expected in self.expected.items():
            applies = expected.since < begin and end < expected.until
            if applies and (not expected.lease_id or expected.lease_id in is_live) and rows.get(key) != expected.value:
                raise Violation(f"{key!r} is {rows.get(key)!r}, but must be {expected.value!r}")
