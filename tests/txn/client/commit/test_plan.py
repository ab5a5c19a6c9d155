"""The rows of the tables that choose a round's validation and protocol."""

import pytest

from argosy.ranges.base.timestamp import TIMESTAMP_MAX
from argosy.txn.client.commit.commit_set import CommitSet, LockTerms
from argosy.txn.client.commit.plan import CommitProtocol, Validation, choose_protocol, choose_validation
from argosy.txn.client.database import KvDatabase
from argosy.txn.client.locks.held import locks_of
from argosy.txn.client.locks.locker import Locker
from argosy.txn.client.locks.records import Lock
from argosy.txn.protocol.commit_request import CHUNK_BYTES_MAX
from argosy.txn.protocol.config import REFRESH_SPAN_KEYS_MAX
from argosy.txn.requests.check import CheckKeys
from tests.ranges.support.router_harness import RouterHarness

KEY = b"\x10key"


@pytest.mark.parametrize(
    ("facts", "expected"),
    [
        ("", Validation.AT_COMMIT_TS),
        ("large", Validation.AT_COMMIT_TS),
        ("fresh", Validation.FRESH),
        ("locks", Validation.BY_LEADERS),
        ("locks read-committed", Validation.BY_LEADERS),
        ("locks scan", Validation.FRESH),
        ("locks later", Validation.FRESH),
        ("locks later read-committed", Validation.NEW_SNAPSHOT),
        ("locks later aborted", Validation.NEW_SNAPSHOT),
        ("add", Validation.AT_COMMIT_TS),
        ("add later refused", Validation.NEW_SNAPSHOT),
        ("locks add", Validation.FRESH),
        ("locks large", Validation.NEW_SNAPSHOT),
    ],
)
def test_validation(facts, expected):
    transaction = KvDatabase(RouterHarness(lambda _: None).router).begin()
    state = transaction.state
    state.use_locker(Locker(transaction.database))
    transaction.put(b"key", b"")
    if "locks" in facts:
        locks_of(transaction).wanted[KEY] = Lock()
    if "add" in facts:
        transaction.add(b"counter")
    if "fresh" in facts:
        transaction.require_fresh_commit()
    if "scan" in facts:
        state.reads.record_span(KEY, KEY + b"z", 0)
    if "large" in facts:
        state.writes.spill({})
    if "read-committed" in facts:
        state.use_read_committed()
    assert choose_validation(state, "later" not in facts, "aborted" in facts, "refused" in facts) is expected


def lock_terms():
    return LockTerms(bytes(16), CheckKeys((KEY,), (1,), 0), TIMESTAMP_MAX, 0)


@pytest.mark.parametrize(
    ("fields", "in_one_range", "in_several"),
    [
        ({"writes": ()}, "NOTHING", "NOTHING"),
        ({"writes": (), "min_commit_ts": 2}, "REFRESH", "REFRESH"),
        ({}, "ONE_PHASE", "TWO_PHASE"),
        ({"copied_bytes": 1}, "TWO_PHASE", "TWO_PHASE"),
        ({"scanned_rows": REFRESH_SPAN_KEYS_MAX + 1}, "TWO_PHASE", "TWO_PHASE"),
        ({"lock_terms": lock_terms()}, "ONE_PHASE", "CHECKED"),
        ({"lock_terms": lock_terms(), "writes": ((KEY, bytes(CHUNK_BYTES_MAX)),)}, "ONE_PHASE", None),
    ],
)
def test_protocol(fields, in_one_range, in_several):
    commit_set = CommitSet(1, 1, (), (), **{"writes": ((KEY, b""),), **fields})
    for is_in_one_range, name in (True, in_one_range), (False, in_several):
        assert choose_protocol(commit_set, is_in_one_range) is (name and CommitProtocol[name])
