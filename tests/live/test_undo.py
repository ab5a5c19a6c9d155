"""Follows the guide in docs/guide/backup.md on real nodes."""

import shlex
import signal
from contextlib import closing
from datetime import UTC, datetime
from itertools import count

import pytest
from click.testing import CliRunner

from argosy import dbapi
from argosy.bench.harness.cluster import wait_for
from argosy.cli import main
from tests.docs.examples_support import PAGES, SHELL_BLOCK
from tests.live.dev_support import Dev

GUIDE = PAGES["docs/guide/backup.md"].split("\n### ")[1:]
SUMMARY = "SELECT count(*), sum(id * customer), sum(length(note)) FROM orders"


def run(line, time):
    """Run a command in this process, because a new one would need longer for its imports than for its work."""
    program, *arguments = shlex.split(line.replace("10 minutes ago", str(time)))
    assert program == "argosy"
    return CliRunner().invoke(main, arguments, catch_exceptions=False)


def follow(section, time):
    output = ""
    for line in "".join(SHELL_BLOCK.findall(section)).splitlines():
        result = run(line, time)
        assert result.exit_code == 0, f"{line}\n{result.output}"
        output += result.stdout
    return output


def restore_as_of_now(number):
    line = f"argosy restore --table orders --to copy{number} --time '10 minutes ago'"
    return run(line, datetime.now(UTC)).stdout


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_the_guide_recovers_a_table(tmp_path, monkeypatch, pytestconfig, nodes):
    rows = 100 if nodes == 1 else pytestconfig.getoption("--undo-rows")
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
                # A time of day may read earlier data, by the delay of its own request. A timestamp is exact.
                with connection.database.snapshot() as snapshot:
                    timestamp = snapshot.timestamp
                output = follow(section, timestamp)
                assert f"restored {rows} rows from the history as of timestamp {timestamp}" in output.replace(",", "")
                assert connection.execute(SUMMARY).fetchall() == expected
            assert connection.execute("SELECT min(id) FROM orders WHERE customer = 7").fetchall() == [(8,)]
            outputs = map(restore_as_of_now, count())
            wait_for("a copy by the time of day", lambda: f"{rows} rows from the history, as of 2" in next(outputs))
    finally:
        dev.stop(signal.SIGTERM)
