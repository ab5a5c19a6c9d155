"""The queue of one key, the ranking of contended keys, and the validation of their requests."""

import pytest

from argosy.txn.contention.key_queue import PROTECTION_SECONDS, KeyQueue, Waiter
from argosy.txn.contention.messages import RANKED_KEYS_MAX, AwaitTurn, EndTurn, GetContendedKeys
from argosy.txn.contention.ranking import FORGET_SECONDS, ContentionRanking

KEY = b"\x10k"
REQUEST = AwaitTurn(KEY, 1, bytes(16), 1.0, False, False)


class Harness:
    def __init__(self):
        self.now, self.closed = 0.0, set()
        self.queue = KeyQueue(KEY, lambda: self.now, self.closed.__contains__)

    def join(self, priority, **fields):
        waiter = Waiter(REQUEST.replace(priority=priority, **fields), conn_id=priority)
        self.queue.join(waiter)
        return waiter


def test_turn_passes_to_the_oldest_live_waiter_when_the_holder_writes():
    harness = Harness()
    holder, young, dead, old = (harness.join(priority) for priority in (5, 9, 1, 3))
    harness.closed.add(1)
    harness.queue.on_written(9)
    assert harness.queue.holder is holder
    harness.queue.on_written(5)
    assert old.granted and not young.signal.is_set and dead.signal.is_set and not dead.granted


def test_turn_expires_unless_it_is_renewed():
    harness = Harness()
    harness.join(5)
    waiter = harness.join(1)
    harness.now = 0.9
    assert harness.join(5).granted
    harness.now = 1.8
    harness.queue.expire()
    assert not waiter.granted
    harness.now = 2.0
    harness.queue.expire()
    assert waiter.granted


def test_repeated_request_replaces_the_earlier_one():
    harness = Harness()
    holder, first, second = harness.join(1), harness.join(2), harness.join(2)
    assert first.signal.is_set
    harness.queue.withdraw(first)
    harness.queue.leave(holder.rank)
    assert second.granted and not first.granted


def test_only_a_protected_turn_delays_other_commits_and_only_briefly():
    harness = Harness()
    harness.join(5)
    assert harness.queue.delay_write(7, 0.0) is None
    harness.join(5, protect=True)
    assert harness.queue.delay_write(7, 0.0).timeout == PROTECTION_SECONDS
    assert harness.queue.delay_write(7, PROTECTION_SECONDS) is None
    assert harness.queue.delay_write(5, 0.0) is None


def test_ranking_keeps_hot_keys_among_many_cold_ones_and_forgets():
    ranking = ContentionRanking()
    ranking.record(KEY, 100, 50.0, 0.0)
    for number in range(10 * RANKED_KEYS_MAX):
        ranking.record(b"%d" % number, 1, 0.01, 1.0)
        assert len(ranking.totals) <= RANKED_KEYS_MAX
    first, second = ranking.top(2, 2.0, {KEY: 7})
    assert (first.key, first.waiting, second.waiting) == (KEY, 7, 0) and first.mean_waiting > second.mean_waiting
    assert ranking.top(2, 1.0 + FORGET_SECONDS, {}) == ()


@pytest.mark.parametrize(
    "message",
    [
        REQUEST.replace(key=b""),
        REQUEST.replace(priority=-1),
        REQUEST.replace(seconds=60.0),
        REQUEST.replace(seconds=float("nan")),
        EndTurn(KEY, 1, bytes(1000)),
        GetContendedKeys(RANKED_KEYS_MAX + 1),
    ],
)
def test_invalid_requests_are_rejected(message):
    with pytest.raises(ValueError):
        message.check()
