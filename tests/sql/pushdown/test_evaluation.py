"""A node declines every program that is malformed or too costly, and imports little to run the others."""

import subprocess
import sys

import pytest

from argosy.node.base.codec import encode
from argosy.sql.base.types import Type
from argosy.sql.pushdown.evaluation import load_program
from argosy.sql.pushdown.program import ARGUMENT, COLUMN, Node, Program, Slot, encode_program
from argosy.sql.pushdown.values import decode_rows
from argosy.sql.storage.row_encoding import OlderRows, row_layout
from argosy.txn.protocol.programs import Declined

INT, TEXT, BOOL = Type.INTEGER, Type.TEXT, Type.BOOLEAN
NUMBER, WORDS, GIVEN = Node(COLUMN, 0, INT), Node(COLUMN, 1, TEXT), Node(ARGUMENT, 0, INT)
VALID = Program(1, (INT, TEXT), (), (Slot(INT, False),), (NUMBER, GIVEN, Node(">", 2, BOOL), NUMBER), True, ("sum",))
PLAIN = VALID._replace(has_condition=False, aggregates=None)
LIKE = PLAIN._replace(slots=(Slot(TEXT, False),), nodes=(WORDS, Node(ARGUMENT, 0, TEXT), Node("like", 2, BOOL)))


def stored(*rows):
    return [row_layout((INT, TEXT)).encode(each) for each in rows]


def evaluate(program, arguments, values):
    run = load_program(encode_program(program), encode(arguments))
    run.add(values)
    return run.result()


def test_valid_program_runs():
    assert decode_rows((INT,), evaluate(VALID, [1], stored((1, "a"), (2, "b"), (3, "c")))) == [(5,)]


@pytest.mark.parametrize(
    ("program", "reason"),
    [
        ("not a program", "ValidationError"),
        (VALID._replace(version=3), "unknown version"),
        (VALID._replace(aggregates=("string_agg",)), "aggregate is invalid"),
        (VALID._replace(nodes=(NUMBER, NUMBER)), "not BOOLEAN"),
        (VALID._replace(older=(OlderRows((INT,), (0, 5), (b"", b"")),)), "older row layout"),
        (VALID._replace(slots=(Slot(INT, False, 1),)), "list"),
        (PLAIN._replace(nodes=(NUMBER,) * 513), "too large"),
        (PLAIN._replace(nodes=(NUMBER, *(Node("abs", 1, INT),) * 32)), "too deeply"),
        (PLAIN._replace(nodes=(Node(COLUMN, 2, INT),)), "not in the row layout"),
        (PLAIN._replace(nodes=(NUMBER, Node("+", 2, INT))), "lacks operands"),
        (PLAIN._replace(nodes=(WORDS, NUMBER, Node("*", 2, TEXT))), "not allowed"),
        (PLAIN._replace(nodes=(WORDS, NUMBER, Node("repeat", 2, TEXT))), "not allowed"),
        (PLAIN._replace(nodes=(WORDS, WORDS, Node("substring", 2, TEXT))), "not allowed"),
        (PLAIN._replace(nodes=(WORDS, WORDS, Node("like", 2, BOOL))), "pattern is not an argument"),
    ],
)
def test_invalid_program_is_declined(program, reason):
    with pytest.raises(Declined, match=reason):
        load_program(encode_program(program), encode([1]))


@pytest.mark.parametrize(
    ("program", "arguments"), [(VALID, ["1"]), (VALID, []), (VALID, [None]), (VALID, [1 << 63]), (LIKE, ["%" * 65])]
)
def test_invalid_arguments_are_declined(program, arguments):
    with pytest.raises(Declined):
        load_program(encode_program(program), encode(arguments))


@pytest.mark.parametrize("aggregates", [None, ("max",)])
def test_first_version_returns_only_decimals_that_every_client_reads(aggregates):
    nodes = (Node(COLUMN, 1, Type.NUMERIC),)
    program = PLAIN._replace(column_types=(INT, Type.NUMERIC), nodes=nodes, aggregates=aggregates)
    assert decode_rows((Type.NUMERIC,), evaluate(program, [1], stored((1, "9" * 54)))) == [(10**54 - 1,)]
    with pytest.raises(Declined, match="too many digits"):
        evaluate(program, [1], stored((1, "9" * 55)))


def test_invalid_stored_rows_are_declined():
    with pytest.raises(Declined):
        evaluate(VALID, [1], [b"short"])
    nodes = (Node(COLUMN, 1, Type.NUMERIC), Node("to_INTEGER", 1, INT))
    with pytest.raises(Declined, match="decimal number is out of range"):
        evaluate(PLAIN._replace(column_types=(INT, Type.NUMERIC), nodes=nodes), [1], stored((1, "1e5000")))


def test_costly_program_gets_smaller_slices_and_no_large_rows():
    run = load_program(encode_program(LIKE._replace(nodes=LIKE.nodes * 100)), encode(["%a%"]))
    assert run.rows_max < 1_000 and run.bytes_max < 4_096
    with pytest.raises(Declined, match="row is too large"):
        run.add(stored((1, "a" * 10_000)))


def test_node_imports_sql_only_for_a_program_and_never_the_parser():
    script = (
        "import sys, argosy.runtime.wiring\n"
        "assert 'argosy.sql.pushdown' not in sys.modules\n"
        "import argosy.sql.pushdown.evaluation\n"
        "assert not {'sqlglot', 'argosy.sql.parser', 'argosy.sql.planner'} & set(sys.modules)\n"
    )
    subprocess.run([sys.executable, "-c", script], check=True, timeout=120)
