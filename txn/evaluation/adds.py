"""Evaluation of the adds in one-phase commits and prewrites (rule K6)."""

from argosy.ranges.base.keys import encode_key
from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.ranges.state.mvcc import MvccStorage
from argosy.txn.protocol.counters import KeyAdds


def evaluate_adds(mvcc: MvccStorage, adds: KeyAdds, keys: list[bytes]) -> dict[bytes, bytes] | None:
    """Return the sums of those `keys` that have an add, or None if one is refused. None of them may have an intent."""
    addition_by_key = dict(adds)
    sums: dict[bytes, bytes] = {}
    for key in keys:
        if key in addition_by_key:
            _, newest = mvcc.get(encode_key(key), TIMESTAMP_MAX, cut=True)  # The checks have just cached this row.
            total = addition_by_key[key].added_to(newest)
            if total is None:
                return None
            sums[key] = total
    return sums
