"""Opening a directory again in the same process, as the cell of a notebook does."""

import sys

import pytest

import argosy


def leave_in_last_exception(path, monkeypatch, mistake):
    def cell():
        db = argosy.open(path)
        db["topic"] = "tides"
        mistake(db)

    try:
        cell()
    except Exception as error:
        assert "db" in error.__traceback__.tb_next.tb_frame.f_locals
        monkeypatch.setattr(sys, "last_value", error, raising=False)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("mistake", [lambda db: db["missing"], lambda db: db.missing, lambda db: db.add("topic")])
def test_the_last_exception_does_not_keep_the_directory(tmp_path, monkeypatch, mistake):
    leave_in_last_exception(tmp_path, monkeypatch, mistake)
    with argosy.open(tmp_path) as db:
        assert db["topic"] == b"tides"


async def test_the_same_for_the_async_api(tmp_path, monkeypatch):
    leave_in_last_exception(tmp_path, monkeypatch, lambda db: db["missing"])
    async with argosy.open(tmp_path) as db:
        assert await db.get("topic") == b"tides"


async def test_a_reachable_database_stays_open(tmp_path):
    ages = argosy.open(tmp_path).mapping("ages")
    ages["ada"] = 36
    second = argosy.open(tmp_path)
    with pytest.raises(argosy.DirectoryInUse, match=r"call close\(\)"):
        second.get("key")
    second.close()
    assert ages["ada"] == 36
