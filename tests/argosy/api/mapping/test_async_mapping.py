"""Tests of `AsyncObjectMapping` and the async `count` on a real embedded node."""

import pytest

import argosy
from argosy.txn.client import range_delete
from tests.txn.support.write_limit import limit_writes


@pytest.fixture
async def db(tmp_path):
    async with argosy.open(tmp_path / "data") as opened:
        yield opened


async def exercise(owner):
    users = owner.mapping("users")
    assert await users.is_empty()
    await users.put("b", None)
    await users.update({"c": [3], "d": 4}, a=1)
    assert await users.count() == await owner.count(prefix=users.prefix) == 4 and not await users.is_empty()
    assert [key async for key in users] == ["a", "b", "c", "d"]
    assert [value async for value in users.values()] == [1, None, [3], 4]
    assert [item async for item in users.scan("b", "d", reverse=True, limit=1)] == [("c", [3])]
    assert await users.contains("b") and await users["b"] is None and await users.get("z", 7) == 7
    assert await users.setdefault("b", 5) is None and await users.setdefault("e", 5) == 5
    assert await users.pop("b", 7) is None and await users.pop("b", 7) == 7
    assert await users.popitem() == ("e", 5) and await users.popitem(last=False) == ("a", 1)
    await users.delete("c")
    assert [item async for item in users.items()] == [("d", 4)]
    await users.clear()
    for operation in (users.__getitem__, users.pop, lambda _: users.popitem()):
        with pytest.raises(KeyError):
            await operation("d")
    await users.put("kept", 1)


async def test_methods_on_a_database(db):
    await exercise(db)


async def test_methods_on_a_transaction_and_a_snapshot(db):
    async with db.transaction() as tx:
        await exercise(tx)
        assert await db.mapping("users").is_empty()
    async with db.snapshot() as past:
        await db.mapping("users").put("later", 2)
        assert await past.count() == 1 and await past.mapping("users")["kept"] == 1


async def test_clear_beyond_the_transaction_limit(db, monkeypatch):
    users = db.mapping("users")
    await users.update(dict.fromkeys(range(9)))
    limit_writes(monkeypatch, db._core, 5)
    monkeypatch.setattr(range_delete, "BATCH_KEYS", 3)
    with pytest.raises(argosy.BadInput, match="too large"):
        await users.clear()
    assert await users.count() == 9
    await users.clear(atomic=False)
    assert await users.is_empty()


async def test_sync_syntax_names_its_replacement(db):
    users = db.mapping("users")
    for operation in (len, bool, iter, lambda m: 1 in m, lambda m: m.__setitem__(1, 2), lambda m: m.__delitem__(1)):
        with pytest.raises(TypeError, match=r"use `(await|async for)"):
            operation(users)


async def test_a_copy_is_a_dict_and_unions_name_their_replacement(db):
    users = db.mapping("users")
    await users.update(a=1)
    assert await users.copy() | {"b": 2} == {"a": 1, "b": 2}
    with pytest.raises(TypeError, match=r"await mapping\.copy"):
        users | {}
    with pytest.raises(TypeError, match=r"await mapping\.copy"):
        {} | users
    with pytest.raises(TypeError, match=r"await mapping\.update"):
        users |= {}
