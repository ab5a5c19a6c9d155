"""Mappings on the command line, and the habits that users bring from `sqlite3`."""

import json
import pickle
import subprocess
import sys

import pytest

import argosy


def run(*arguments, stdin=""):
    command = [sys.executable, "-m", "argosy", *map(str, arguments)]
    return subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)


def test_mappings_are_listed_and_decoded(tmp_path):
    with argosy.open(tmp_path) as db:
        db.mapping("users")["eu", 7] = {"name": "\x1b[2J"}
        db.mapping("plans", codec="json").update({1: 5, 2: [1.5]})
        db.mapping("recorded", codec="json")[1] = 6
        db.mapping("digits", codec="json")[1] = 5  # This is also the CBOR of -22.
        db.set_codec("digits", None)
        db[db.mapping("pickled").prefix + argosy.pack(1)] = pickle.dumps(1)
    assert run("mappings", "--data", tmp_path).stdout == "digits\t1\npickled\t1\nplans\t2\nrecorded\t1\nusers\t1\n"
    assert run("mappings", "users", "--data", tmp_path).stdout == "('eu', 7)\t{'name': '\\x1b[2J'}\n"
    script = ".mappings plans\n.mappings digits\n.mappings digits json\n.mappings pickled cbor\n.mappings recorded\n"
    done = run("sql", tmp_path, "--keep-going", stdin=script)
    assert done.stdout == f"1\t5\n2\t[1.5]\n1\t5\n1\t0x{pickle.dumps(1).hex()}\n1\t6\n"
    assert "the codec of mapping 'digits' is not recognized" in done.stderr


@pytest.mark.long
def test_rows_from_a_pipe_are_exported_as_nested_json(tmp_path):
    script, output = tmp_path / "schema.sql", tmp_path / "out.jsonl"
    script.write_text("CREATE TABLE t (k INTEGER PRIMARY KEY, j JSON, s TEXT);")
    commands = [f".read {script}", ".import - t", f".export NESTED {output} t", ".help"]
    rows = 'k,j,s\n1,"[1,\n{""a"": 2}]",[3]\n2,,\n'
    done = run("sql", tmp_path / "data", *(f"--command={each}" for each in commands), stdin=rows)
    assert done.returncode == 0 and ".mappings" in done.stdout, done.stderr
    exported = list(map(json.loads, output.read_text().splitlines()))
    assert exported == [{"k": 1, "j": [1, {"a": 2}], "s": "[3]"}, {"k": 2, "j": None, "s": None}]
    assert "cannot hold the rows too" in run("sql", tmp_path / "data", stdin=".import - t\n").stderr


def test_a_statement_or_an_address_is_not_taken_for_a_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    assert [run("sql", each).returncode for each in ("SELECT 1", "localhost:4480")] == [2, 2]
    assert not list(tmp_path.iterdir())
