"""Tests of `argosy watch`."""

import json
import signal
import subprocess
import sys
from contextlib import closing

import pytest
from click.testing import CliRunner

from argosy import dbapi
from argosy.cli import main


def watch(address, arguments, count):
    """Return the first lines that the command prints, and check that Ctrl-C ends it quietly."""
    command = [sys.executable, "-m", "argosy", "watch", "--connect", address, *arguments]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        lines = [process.stdout.readline().removesuffix("\n") for _ in range(count)]
        process.send_signal(signal.SIGINT)
        assert (process.communicate(), process.returncode) == (("", ""), 130)
    return lines


def test_changes_are_printed_as_text_and_as_json(served_node):
    address, db = served_node
    start = db.put("w/a", "old")
    first, _, second = db.put("w/a", b"\x1b[2J"), db.put("x", ""), db.delete("w/a")
    assert watch(address, ["--prefix", "w/", "--after", str(start), "--previous"], 2) == [
        f"{first}\tPUT\tw/a\t0x1b5b324a\told",
        f"{second}\tDELETE\tw/a\t-\t0x1b5b324a",
    ]
    change = json.loads(watch(address, ["w", "x", "--after", str(first), "--json"], 1)[0])
    assert len(bytes.fromhex(change.pop("transaction"))) == 16
    assert change == {"timestamp": second, "type": "DELETE", "key": "w/a", "value": None}


@pytest.mark.long
def test_the_rows_of_a_table_are_printed_as_text_and_as_json(served_node):
    address, db = served_node
    with closing(dbapi.connect(db, autocommit=True)) as connection:
        connection.execute("CREATE TABLE watched (id INTEGER PRIMARY KEY, day DATE, data BLOB)")
        connection.execute("INSERT INTO watched VALUES (1, '2024-05-01', x'ff')")
        row = {"id": 1, "day": "2024-05-01", "data": "/w=="}
        change, commit = map(json.loads, watch(address, ["--table", "watched", "--snapshot", "--json"], 2))
        cursor = commit["timestamp"]
        assert change == {"timestamp": cursor, "type": "insert", "old": None, "new": row, "transaction": ""}
        assert commit == {"timestamp": cursor, "type": "commit", "columns": ["id", "day", "data"]}
        connection.execute("DELETE FROM watched")
    (line,) = watch(address, ["--table", "watched", "--after", str(cursor)], 1)
    assert line.split("\t")[1:] == ["DELETE", "-", json.dumps(row)]


@pytest.mark.parametrize(
    ("arguments", "status", "message"),
    [
        (["a", "b", "--prefix"], 2, "not both"),
        (["b", "a"], 2, "END must come after KEY"),
        ([], 2, "KEY or --table"),
        (["a", "--table", "t"], 2, "not both"),
        (["a", "--snapshot"], 2, "need --table"),
        (["--table", "missing"], 1, "does not exist"),
        (["--hex", "0xz"], 2, "hexadecimal"),
        (["a", "--after", str(1 << 60)], 1, "in the future"),
    ],
)
def test_mistakes_are_explained(served_node, arguments, status, message):
    result = CliRunner().invoke(main, ["watch", "--connect", served_node[0], *arguments], catch_exceptions=False)
    assert result.exit_code == status and message in result.output
