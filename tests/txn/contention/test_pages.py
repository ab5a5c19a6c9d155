"""Locks in pages act like single ones (rule N10), and the room for locks is shared (rule N15)."""

from io import BytesIO
from random import Random

import pytest

from argosy.node.base.spans import after_prefix
from argosy.txn.client.context import MemoryLimits
from argosy.txn.client.locks import key_log
from argosy.txn.contention import handover, packed_keys
from argosy.txn.contention.lock_messages import TakeOverLocks
from argosy.txn.contention.lock_table import LockTable
from argosy.txn.contention.modes import KEY_SHARE, NO_KEY_UPDATE, PREFIX_SHARE, SHARE, UPDATE, WITH_WEAKER
from argosy.txn.contention.room import has_room

KEYS = sorted(b"\x10%d" % n for n in range(60))  # Some are parts of others.
MODES = [WITH_WEAKER[each] for each in (KEY_SHARE, SHARE, NO_KEY_UPDATE, UPDATE)]


def holdings(table):
    return {(key, owner.id): modes for key in KEYS for owner, modes in table.holders(key).items()}


@pytest.fixture(autouse=True)
def small_pages(monkeypatch):
    monkeypatch.setattr(packed_keys, "PAGE_KEYS_MAX", 4)
    monkeypatch.setattr(handover, "PACKED_KEYS_MAX", 7)
    monkeypatch.setattr(key_log, "PAGE_KEYS", 4)
    monkeypatch.setattr(key_log, "MEMORY_BYTES_MAX", 200)


def test_packed_keys_act_like_a_set():
    rng, packed, expected = Random(0), packed_keys.PackedKeys(), set()
    for _ in range(500):
        keys = sorted(rng.sample(KEYS, rng.choice((1, 3, 40))))
        if rng.random() < 0.5:
            packed.add(keys)
            expected.update(keys)
        else:
            assert packed.remove(keys) == sorted(expected.intersection(keys))
            expected.difference_update(keys)
        assert packed.find(KEYS) == [key for key in KEYS if key in packed] == sorted(expected)
        start, end = keys[0], after_prefix(keys[-1])
        assert list(packed.within(start, end)) == sorted(key for key in expected if start <= key < end)
        assert packed.count_below(end) == sum(key < end for key in expected)
    packed.remove(KEYS)
    assert packed.size == 0


def test_pages_block_what_single_locks_would():
    rng, single, paged = Random(0), LockTable(), LockTable()
    for _ in range(400):
        number, keys, modes = rng.randint(1, 3), rng.sample(KEYS, 8), rng.choice(MODES)
        one, other = (table.owner(bytes(number), number) for table in (single, paged))
        if rng.random() < 0.3:
            blocked = list(paged.blocked_keys(other, keys, modes, 0))
            assert blocked == [key for key in keys if not single.try_lock(one, key, modes)]
            paged.grant_packed(other, [key for key in keys if key not in blocked], modes)
        else:
            single.release(one, keys, modes >> 2, 0.0)
            paged.release(other, keys, modes >> 2, 0.0)
        assert holdings(single) == holdings(paged)
        writes = [(key, None) for key in keys]
        assert single.contested(writes, number) == paged.contested(writes, number)
        assert any(single.blockers(one, keys[0], PREFIX_SHARE)) == any(paged.blockers(other, keys[0], PREFIX_SHARE))
    paged.expire((), 1.0)
    assert not paged.weight and not paged.packers


def test_a_new_leader_gets_the_pages_of_its_span():
    old, new, replies = LockTable(), LockTable(), []
    old.grant_packed(old.owner(b"a", 1), KEYS, KEY_SHARE)
    old.grant_packed(old.owner(b"a", 1), KEYS[::2], MODES[-1])
    old.grant(old.owner(b"b", 2), KEYS[11], KEY_SHARE)
    before = holdings(old)
    while not replies or replies[-1].has_more:
        replies.append(handover.hand_over(old, TakeOverLocks(1, KEYS[10], KEYS[40]), 0.0))
    handover.install(new, TakeOverLocks(1, KEYS[10], KEYS[40]), replies, 0.0)
    assert any(each.packed for each in replies)
    assert holdings(new) == {lock: modes for lock, modes in before.items() if lock[0] in KEYS[10:40]}
    assert holdings(old).items() == before.items() - holdings(new).items()


def test_a_log_returns_to_any_length_and_reports_what_it_drops():
    rng, log, expected, dropped = Random(0), key_log.KeyLog(MemoryLimits(open_file=BytesIO)), [], []
    for step in range(500):
        if rng.random() < 0.7:
            entries = [(key, 1, step, False) for key in rng.sample(KEYS, rng.randrange(10))]
            log.extend(entries)
            expected += entries
        else:
            log.truncate(rng.randint(0, len(expected)))
            dropped += [each[0] for each in expected[log.length :]]
            del expected[log.length :]
        if step % 5 == 0:
            assert [each for page in log.pages() for each in page] == expected
            assert sorted(log.take_dropped(10_000)) == sorted(dropped)
            dropped.clear()


def test_neither_a_transaction_nor_a_user_gets_all_the_room():
    table = LockTable()

    def take_all(user):
        owner = table.owner(bytes(len(table.owners)), 1)
        owner.user = user
        while has_room(owner, 1, table.owners.values(), table.weight, room=1_000):
            table.grant(owner, b"%d" % table.weight, SHARE)
        return owner.weight

    taken = [take_all("busy") for _ in range(20)]
    assert (taken[0], taken[-1], sum(taken)) == (444, 0, 799)
    assert take_all("quiet") == 89
