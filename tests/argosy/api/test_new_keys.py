"""A large read first tests whether all of its keys are new. Its result equals that of separate gets."""

import pytest

import argosy
from argosy.txn.evaluation.read import NEW_KEYS_MIN


@pytest.mark.parametrize("count", [NEW_KEYS_MIN - 1, NEW_KEYS_MIN])
def test_one_stored_key_among_new_ones_is_found(tmp_path, count):
    groups = [[f"{stored}/{each:03}" for each in range(count)] for stored in range(count)]
    for is_reopened in False, True:
        with argosy.open(tmp_path) as db:
            if not is_reopened:
                assert list(db.get_many(groups[0])) == [None] * count
                db.batch([(keys[stored], b"v") for stored, keys in enumerate(groups)])
            for stored, keys in enumerate(groups):
                assert list(db.get_many(keys)) == [b"v" if each == stored else None for each in range(count)]
