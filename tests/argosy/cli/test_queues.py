"""Tests of `argosy queues` against one node."""

import json

import argosy
from tests.argosy.cli.keys_support import run
from tests.argosy.runtime.remote_support import address_of


def test_items_are_shown_and_requeued(tmp_path, monkeypatch):
    with argosy.open(tmp_path, listen="127.0.0.1:0") as db:
        monkeypatch.setenv("ARGOSY_ADDRESS", address_of(db))
        assert run("queues").stdout == "no queue has items\n"
        ids = db.run(lambda tx: [db.queue("failed").put("[/a]\x1b[2J", tx=tx) for _ in range(70)])
        assert "failed" in run("queues").stdout
        shown = run("queues", "failed", "--limit", "2").stdout
        assert "2 of 70 items" in shown and ids[0] in shown and "\x1b" not in shown
        assert json.loads(run("queues", "failed", "--limit", "1", "--json").stdout)["id"] == ids[0]
        move = "queues", "failed", "--requeue-to", "jobs"
        run(*move, "--limit", "1", status=2)
        assert run(*move, "--id", ids[0], "--id", "other", status=1).stdout == "moved 1 item\n"
        assert run(*move).stdout == "moved 69 items\n"
        listed = json.loads(run("queues", "--json").stdout)
        assert listed.pop("oldest_age") >= 0 and listed == {"queue": "jobs", "items": 70}
        for mistake in ["--delete"], ["--purge", "--id", ids[0]], ["--purge", "--requeue-to", "failed"]:
            run("queues", "jobs", *mistake, status=2)
        assert run("queues", "jobs", "--delete", "--id", ids[0]).stdout == "deleted 1 item\n"
        assert run("queues", "jobs", "--purge").stdout == "deleted 69 items\n"
        db.queue("typed", dict[str, int]).put({"n": -22})
        assert "{'n': -22}" in run("queues", "typed").stdout
