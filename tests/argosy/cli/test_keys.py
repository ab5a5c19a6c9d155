"""Tests of `argosy get`, `put`, `delete` and `scan` against one node."""

import json
import os
import pty
import subprocess
import sys
from contextlib import suppress

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

import argosy
from argosy.cli import keys
from argosy.cli.support import notation
from argosy.ranges.base.config import VALUE_BYTES_MAX
from tests.argosy.cli.keys_support import run
from tests.argosy.runtime.remote_support import address_of

pytestmark = pytest.mark.quick

COMMAND = (sys.executable, "-m", "argosy")
AWKWARD = [b"", b"-", b"-5", b" a", b"0x", b"0xab", b"a\tb", b"a\n", b"\x00", b"\xff", b"\x1b[2J", "é\x9b".encode()]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("data"), listen="127.0.0.1:0") as db:
        yield db


@pytest.fixture
def db(node, monkeypatch):
    monkeypatch.setenv("ARGOSY_ADDRESS", address_of(node))
    node.run(lambda tx: [tx.delete(key) for key, _ in list(tx.scan())])
    return node


def on_terminal(*arguments):
    reader, terminal = pty.openpty()
    subprocess.run([*COMMAND, *arguments], stdout=terminal, check=True)
    os.close(terminal)
    shown = b""
    with suppress(OSError):
        while chunk := os.read(reader, 4096):
            shown += chunk
    os.close(reader)
    return shown.decode().replace("\r\n", "\n")


@given(st.binary() | st.text().map(str.encode) | st.sampled_from(AWKWARD))
@example(b"0x00")
def test_notation_is_lossless_and_printable(data):
    line = notation.format_json(value=data)
    for text in (notation.format_key(data), notation.format_value(data), json.loads(line)["value"]):
        assert notation.parse(text, "KEY", as_text=False) == data
    assert (notation.format_key(data) + notation.format_value(data) + line).isprintable()


def test_put_get_and_delete(db):
    assert run("put", "fruit", "äpple").stdout == "OK\n"
    assert db["fruit"] == run("get", "fruit").stdout_bytes == "äpple".encode()
    assert run("get", "fruit", "--json").stdout == '{"key": "fruit", "value": "äpple"}\n'
    assert json.loads(run("put", "fruits", "", "--json", stdin=b"unread").stdout) == {"key": "fruits", "size": 0}
    assert run("delete", "fruit").stdout == "deleted 1 key\n"
    assert json.loads(run("delete", "fruit", "--json").stdout) == {"deleted": 0}
    assert run("get", "fruits").stdout == ""
    missing = run("get", "fruit", status=1)
    assert (missing.stdout, missing.stderr) == ("", "Error: key not found: fruit; `argosy scan` lists the keys\n")


@pytest.mark.parametrize("dash", [(), ("-",)])
def test_standard_input_and_output_are_byte_exact(db, dash):
    value = (b"0x\r\n" + bytes(range(256))).ljust(VALUE_BYTES_MAX, b"\n")
    run("put", "blob", *dash, stdin=value)
    assert "larger than the limit" in run("put", "blob", *dash, stdin=value + b"!", status=2).stderr
    assert db["blob"] == run("get", "blob").stdout_bytes == value


def test_hexadecimal_and_text_arguments(db):
    for words in (("put", "0x00ff", "v"), ("put", "k", "0xdead"), ("get", "0x"), ("scan", "--prefix", "0x00")):
        assert "pass --text or --hex" in run(*words, status=2).stderr
    run("put", "--hex", "0x00ff", "0xdead")
    run("put", "0xf", "0xyz")
    run("put", "--text", "0x00ff", "-")
    run("put", "--", "-k", "-5")
    assert dict(db.scan()) == {b"\x00\xff": b"\xde\xad", b"0x00ff": b"-", b"0xf": b"0xyz", b"-k": b"-5"}


@pytest.mark.long
def test_listed_keys_and_values_are_valid_arguments(db):
    db.batch((each, each) for each in AWKWARD)
    rows = [line.split("\t") for line in run("scan").stdout.splitlines()]
    assert [run("get", "--hex", key).stdout_bytes for key, _ in rows] == sorted(AWKWARD)
    run("delete", "--prefix", "", "--yes")
    for key, value in rows:
        run("put", "--hex", "--", key, value)
    assert dict(db.scan()) == {each: each for each in AWKWARD}


@pytest.mark.parametrize(
    ("words", "listed"),
    [
        ("scan", "a b1 b2 c"),
        ("scan b2", "b2 c"),
        ("scan a b2", "a b1"),
        ("scan a c --reverse --limit 2", "b2 b1"),
        ("scan --prefix b", "b1 b2"),
        ("scan b --prefix", "b1 b2"),
        ("scan --prefix=b b2", "b2"),
        ("scan --prefix b c", ""),
        ("scan b --prefix --reverse", "b2 b1"),
        ("scan --prefix z", ""),
    ],
)
def test_listed_keys_agree_in_every_output_format(db, words, listed):
    db.batch((key, key.upper()) for key in ("a", "b1", "b2", "c"))
    assert run(*words.split(), "--keys-only").stdout.split() == listed.split()
    assert run(*words.split()).stdout == "".join(f"{key}\t{key.upper()}\n" for key in listed.split())
    objects = [json.loads(line) for line in run(*words.split(), "--json").stdout.splitlines()]
    assert objects == [{"key": key, "value": key.upper()} for key in listed.split()]


def test_terminal_output_is_escaped(db):
    db["k\x1b"] = "one\n\x1b[2Jtwo\r"
    assert on_terminal("get", "k\x1b") == "one\n\\x1b[2Jtwo\\r\n"
    assert on_terminal("scan") == "0x6b1b\tone\\n\\x1b[2Jtwo\\r\n"


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("words", [("scan",), ("get", "a")])
def test_closed_pipe_is_quiet(db, words):
    db.batch([("a", "small"), ("b", "x" * 100_000)])
    reader, writer = os.pipe()
    os.close(reader)
    result = subprocess.run([*COMMAND, *words], stdout=writer, stderr=subprocess.PIPE)
    os.close(writer)
    assert (result.returncode, result.stderr) == (1, b"")


def test_delete_prefix(db):
    db.batch((key, "") for key in ("a", "b", "b1", "c"))
    assert run("delete", "--prefix", "b").stdout == "deleted 2 keys\n"
    for empty in ("", "0x"):
        assert "pass --yes" in run("delete", "--hex", "--prefix", empty, status=3).stderr
    assert list(dict(db.scan())) == [b"a", b"c"]


@pytest.mark.parametrize(("limit", "value"), [("TRANSACTION_KEYS_MAX", 4), ("WRITE_SET_KEY_BYTES_MAX", 12)])
def test_delete_beyond_one_transaction_needs_yes(db, monkeypatch, limit, value):
    monkeypatch.setattr(keys, limit, value)
    monkeypatch.setattr(keys, "DELETE_BATCH_KEYS", 2)
    db.batch((key, "") for key in ("a1", "a2", "a3", "a4", "b1", "b2", "b3", "b4", "b5", "c"))
    assert run("delete", "--prefix", "a").output == "deleted 4 keys\n"
    assert "nothing was deleted; pass --yes" in run("delete", "--prefix", "b", status=3).stderr
    result = run("delete", "--prefix", "b", "--yes")
    assert result.stdout == "deleted 5 keys\n"
    assert "not atomic" in result.stderr
    assert list(dict(db.scan())) == [b"c"]


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (("put", "--hex", "0xf", "v"), "KEY 0xf is not valid hexadecimal"),
        (("put", "--hex", "k", "0x\x1b" + "z" * 999), "two digits per byte"),
        (("put", "\udcff", "v"), "KEY is not valid UTF-8"),
        (("put", "k" * 4097, "v"), "the limit is 4096"),
        (("put", "k", "-5"), "then --"),
        (("scan", "z", "a", "--reverse"), "lower key first"),
        (("scan", "--prefix"), "needs a prefix"),
    ],
)
def test_invalid_argument_is_one_line_and_creates_nothing(tmp_path, words, message):
    (line,) = run(*words, "--data", str(tmp_path / "data"), status=2).stderr.splitlines()
    assert message in line
    assert line.isprintable()
    assert len(line) < 200
    assert not (tmp_path / "data").exists()


def test_unknown_outcome_is_one_line(db, monkeypatch):
    def fail(*_):
        raise argosy.OutcomeUnknown("commit outcome unknown")

    monkeypatch.setattr(argosy.Database, "put", fail)
    assert run("put", "k", "v", status=1).output == "Error: commit outcome unknown\n"


def test_a_trace_goes_to_standard_error(db):
    for arguments, printed, status in (
        (("put", "a", "1"), "OK\n", 0),
        (("get", "a"), "1", 0),
        (("scan", "a", "--prefix"), "a\t1\n", 0),
        (("get", "missing"), "", 1),
    ):
        result = run(*arguments, "--trace", status=status)
        assert result.stdout == printed and "% went to " in result.stderr


def test_scan_names_the_keys_of_mappings_on_a_terminal_and_keeps_them_exact_in_a_pipe(tmp_path, monkeypatch):
    with argosy.open(tmp_path) as db:
        db.mapping("users")[7] = 1
        db.put("mapping:users[8]", "plain")
    plain = f"0x{b'mapping:users[8]'.hex()}"  # As text, it would name an item.
    scan, exact = ("scan", "--keys-only", "--data", str(tmp_path)), f"{plain}\n0xfe20757365727300310107\n"
    piped = run(*scan)
    assert (piped.stdout, piped.stderr) == (exact, "")
    assert plain in run(*scan, "--json").stdout
    assert run("get", "mapping:users[7]", "--data", str(tmp_path)).stdout == "1"
    assert "not found: mapping:users[8]" in run("get", "mapping:users[8]", "--data", str(tmp_path), status=1).stderr
    for mistake in ("put", "mapping:users[7]", "word"), ("put", "mapping:users[]", "1"), ("delete", "mapping:users[x]"):
        run(*mistake, "--data", str(tmp_path), status=2)
    monkeypatch.setattr("click.testing._NamedTextIOWrapper.isatty", lambda _: True)
    assert run(*scan).stdout == f"0x{b'mapping:users[8]'.hex()}\nmapping:users[7]\n"
    assert "`argosy mappings`" in run(*scan).stderr
    assert run(*scan, "--hex").output == exact
