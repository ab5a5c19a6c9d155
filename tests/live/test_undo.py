"""Follows the guide in docs/guide/backup.md on real processes."""

import shlex
import signal
import subprocess
import sys
from contextlib import closing

import pytest

from argosy import dbapi
from tests.docs.examples_support import PAGES, SHELL_BLOCK
from tests.live.dev_support import Dev
from tests.live.undo_support import time_with_all_writes

GUIDE = PAGES["docs/guide/backup.md"].split("\n### ")[1:]
SUMMARY = "SELECT count(*), sum(id * customer), sum(length(note)) FROM orders"


def command(line, time):
    return [sys.executable, "-m", *shlex.split(line.replace("10 minutes ago", str(time)))]


def follow(section, time):
    lines = "".join(SHELL_BLOCK.findall(section)).splitlines()
    return "".join(subprocess.check_output(command(each, time), text=True) for each in lines)


@pytest.mark.parametrize(("rows", "nodes"), [(100, 1), pytest.param(1_000_000, 3, marks=pytest.mark.long)])
def test_the_guide_recovers_a_table(tmp_path, monkeypatch, rows, nodes):
    dev = Dev(tmp_path / "dev", "--nodes", str(nodes))
    try:
        addresses, _ = dev.ready()
        monkeypatch.setenv("ARGOSY_ADDRESS", addresses)
        with closing(dbapi.connect(addresses.split(","), autocommit=True)) as connection:
            connection.execute("BEGIN")
            connection.execute("CREATE TABLE orders (id serial PRIMARY KEY, customer int, note text)")
            connection.execute("CREATE INDEX by_customer ON orders (customer)")
            values = ((each % 997, f"order {each}") for each in range(rows))
            connection.executemany("INSERT INTO orders (customer, note) VALUES (?, ?)", values)
            connection.execute("COMMIT")
            expected = connection.execute(SUMMARY).fetchall()
            assert len(GUIDE) == 3
            for section in GUIDE:
                output = follow(section, time_with_all_writes(connection.database))
                assert f"restored {rows} rows from the history as of 2" in output.replace(",", "")
                assert connection.execute(SUMMARY).fetchall() == expected
            assert connection.execute("SELECT min(id) FROM orders WHERE customer = 7").fetchall() == [(8,)]
    finally:
        dev.stop(signal.SIGTERM)
