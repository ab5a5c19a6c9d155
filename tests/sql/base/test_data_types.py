"""A new type needs one module, and the stored spelling of the existing ones does not change."""

import subprocess
import sys
from pathlib import Path

import pytest

from argosy.node.base.codec import decode_plain, encode_plain
from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.datatypes.builtin.integers import INT4, OID_ALIASES
from argosy.sql.base.datatypes.builtin.text import BYTE, Char, Record, Varchar
from argosy.sql.base.datatypes.builtin.times import IntervalType
from argosy.sql.base.datatypes.registry import resolve_type
from argosy.sql.base.errors import SqlError
from argosy.sql.storage.descriptor_encoding import decode_descriptor, encode_descriptor
from argosy.sql.storage.descriptors import Column, Sequence, View


@pytest.mark.long
def test_a_type_in_one_module_works_in_both_dialects(tmp_path):
    # A type is registered before the engine is imported, so it needs a process of its own.
    command = [sys.executable, "-m", "tests.sql.base.macaddr", tmp_path / "node"]
    done = subprocess.run(command, cwd=Path(__file__).parents[3], capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stderr


def stored_view(version, storage, *fields):
    column = (("name", "c"), ("type", storage), ("not_null", False), *fields)
    return version, (("id", 1), ("name", "v"), ("text", ""), ("columns", (column,)))


@pytest.mark.parametrize(
    ("declared", "version", "spelling"),
    [
        (INT4, 5, "INT4"),
        (resolve_type("INT UNSIGNED", (), -1).declared, 4, "INTEGER UNSIGNED"),
        (OID_ALIASES["regclass"], 4, "REGCLASS"),
        (Varchar(), 5, "VARCHAR"),
        (Varchar(40), 4, "VARCHAR(40)"),
        (Char(), 5, "BPCHAR"),
        (Char(2), 4, "CHAR(2)"),
        (BYTE, 5, '"char"'),
        (resolve_type("DATETIME", (3,), -1).declared, 4, "TIMESTAMP(3)"),
        (IntervalType(3, "DAY TO SECOND"), 4, "INTERVAL DAY TO SECOND(3)"),
        (IntervalType(fields="YEAR"), 4, "INTERVAL YEAR"),
        (Enumeration(7, "mood", ("a(", "é")), 5, 'ENUM [7,"mood",["a\\u0028","é"]]'),
        (Record((("key", "text"), ("value", "json"))), 4, "RECORD key:text value:json"),
    ],
    ids=str,
)
def test_declared_type_keeps_its_stored_spelling(declared, version, spelling):
    view = View(1, "v", "", (Column("c", declared.storage, False, declared=declared),))
    old, new = (stored_view(each, declared.storage.value, ("declared", spelling)) for each in (version, 6))
    assert decode_plain(encode_descriptor(view)) == new
    assert decode_descriptor(View, encode_plain(old)) == decode_descriptor(View, encode_plain(new)) == view


def test_precision_and_sequence_type_keep_their_own_stored_fields():
    view = View(1, "v", "", (Column("c", Numeric.storage, False, id=3, declared=Numeric(8, 2)),))
    sequence = Sequence(1, "s", declared=INT4)
    assert decode_plain(encode_descriptor(view)) == stored_view(6, "NUMERIC", ("digits", 8), ("scale", 2), ("id", 3))
    assert decode_plain(encode_descriptor(sequence)) == (6, (("id", 1), ("name", "s"), ("declared", "INTEGER")))
    for each in (view, sequence):
        assert decode_descriptor(type(each), encode_descriptor(each)) == each


def test_type_of_a_later_release_is_refused():
    with pytest.raises(SqlError, match="a descriptor has the type CITEXT"):
        decode_descriptor(View, encode_plain(stored_view(5, "TEXT", ("declared", "CITEXT"))))
