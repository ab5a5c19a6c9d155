"""Generated code that applies an operator itself gives the results and the errors of the function."""

from itertools import product

import pytest

from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.expression.compiler import compile_projection
from argosy.sql.expression.nodes import Field, Operation
from argosy.sql.functions.pg_library.arithmetic import OPERATORS


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except SqlError as error:
        return error.state


@pytest.mark.parametrize("symbol", "+-*/%")
@pytest.mark.parametrize(("kind", "limit"), [("int2", 1 << 15), ("int4", 1 << 31), ("int8", 1 << 63)])
def test_operator_agrees_with_its_function_at_the_bounds(kind, limit, symbol):
    function = OPERATORS[kind][symbol]
    fields = Field("left", Type.INTEGER, False), Field("right", Type.INTEGER, False)
    project = compile_projection([Operation(symbol, fields, Type.INTEGER, False, function)], fields)
    for pair in product((-limit, 1 - limit, -7, -2, -1, 0, 1, 2, 7, limit // 2, limit - 1), repeat=2):
        assert outcome(lambda row: project([row], ())[0][0], pair) == outcome(function, *pair), pair
