"""Rules R7 and R8 hold in every interleaving of the model, and each of their conditions is needed."""

import pytest

from tests.txn.support.get_model import World, X, Y, explore, get, merge, new_leader, payment, put, transaction

# The transaction precedes the put, which may precede the get. The get must then not miss the transaction's write.
RACE = [transaction(reads=[Y], writes=[X]), put(Y), get(X)]
SCENARIOS = {
    "older transaction": [*RACE, payment(X)],
    "two gets": [*RACE, get(X), payment(X)],
    "coarse set": [*RACE, [World.coarsen], payment(X)],
    "new leader": [*RACE, new_leader(X, Y)],
    "split": [*RACE, new_leader(X)],
    "merge": [*RACE, merge(X)],
    "large transaction": [transaction(reads=[Y], writes=[X], is_large=True), put(Y), get(X), payment(X)],
    "puts and a snapshot": [put(X), put(Y), get(X), transaction(reads=[X, Y])],
    "two written keys": [transaction(writes=[X, Y]), get(X), get(Y), get(X, Y), payment(Y)],
}


@pytest.mark.sampled(every=4)
@pytest.mark.parametrize("name", SCENARIOS)
def test_every_history_is_strictly_serializable(name):
    anomaly, complete = explore(SCENARIOS[name])
    assert anomaly is None
    assert complete


@pytest.mark.long
@pytest.mark.parametrize("change", [new_leader(X, Y), new_leader(X), merge(X)], ids=["leader", "split", "merge"])
def test_a_payment_may_overlap_a_change_of_the_range(change):
    anomaly, complete = explore([*RACE, get(X, Y), payment(X), change])
    assert anomaly is None
    assert complete


@pytest.mark.parametrize(
    ("bug", "name"),
    [
        ("no entry", "older transaction"),
        ("no entry", "puts and a snapshot"),
        ("early timestamp", "two gets"),
        ("early timestamp", "puts and a snapshot"),
        ("passes in-flight writes", "older transaction"),
        ("passes intents", "two written keys"),
        ("passes a freeze", "merge"),
        ("forgets when full", "coarse set"),
    ],
)
def test_a_broken_rule_has_an_anomaly(bug, name):
    assert explore(SCENARIOS[name], bug)[0] is not None


def test_a_new_leader_cannot_use_a_timestamp_from_before_its_term():
    hand_over, fetch, enable_writes = new_leader(X)
    assert explore([*RACE, [fetch, hand_over, enable_writes]])[0] is not None
