"""Evaluation of the adds in one-phase commits and prewrites (rule K6)."""

from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import MvccStorage
from argosy.txn.protocol.counters import KeyAdds, additions
from argosy.txn.protocol.lease_names import is_window


def evaluate_adds(
    mvcc: MvccStorage, adds: KeyAdds, cbor_adds: tuple[int, ...], keeps_leases: bool, keys: list[bytes]
) -> tuple[dict[bytes, bytes], dict[bytes, int]] | None:
    """Return the sums of those `keys` that have an add, and the leases that they keep, or None if one is refused.

    None of the keys may have an intent.
    """
    addition_by_key = additions(adds, cbor_adds)
    sums: dict[bytes, bytes] = {}
    kept: dict[bytes, int] = {}
    for key in keys:
        if key in addition_by_key:
            prefix = encode_key(key)
            _, newest = mvcc.get(prefix, TIMESTAMP_MAX, cut=True)  # The checks have just cached this row.
            total = addition_by_key[key].added_to(newest)
            lease_id = mvcc.get_lease(prefix, TIMESTAMP_MAX)[1] if keeps_leases else 0
            if total is None or (lease_id and not is_window(lease_id)):
                return None
            sums[key] = total
            if lease_id:
                kept[key] = lease_id
    return sums, kept
