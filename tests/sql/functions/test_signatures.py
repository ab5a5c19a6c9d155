"""Each function's declared signature is compared with its code: with the annotations, and with actual results."""

import inspect
from datetime import UTC
from decimal import Decimal
from functools import cache
from random import Random
from types import UnionType
from typing import Any, get_args

import pytest

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.pg_types import data_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.named_oid import NamedOid
from argosy.sql.functions.environment import Sources
from argosy.sql.functions.registry import in_postgres
from argosy.sql.planner.binding.rules import rules_of

# The samples of a type are the values that it reads from these texts.
TEXTS = (
    "1", "0", "-2", "1.5", "", "day", "UTC", "md5", "hex", "UTF8", "$.a", "{a}", "{1,2}", "{}", '{"a": 1}', "[1]",
    "2024-02-29 10:30:00", "10:30", "10.0.0.1", "0" * 32,
)  # fmt: skip
CALLS_MAX = 60
CONTEXTS = {"": (), "zone": (UTC,), "environment": (Sources(lambda: 1.0, bytes).environment(),), "session": (None,)}


@cache
def samples(kind):
    values = []
    for text in TEXTS if kind.type else ():
        try:
            values.append(Decimal(text) if kind.name == "exact" else data_type(kind.info).reader()(text))
        except SqlError, ArithmeticError:
            continue
    return values


def value_class(kind):
    """Return the Python class of a type's values, or None if it has no single one."""
    if kind.type is None or kind.name in ("dynamic", "void"):
        return None
    return Array if kind.type.element else type(samples(kind)[0]) if samples(kind) else None


def admits(annotation, wanted):
    options = get_args(annotation) if isinstance(annotation, UnionType) else (annotation,)
    if wanted is None or any(each in (Any, inspect.Parameter.empty) or not isinstance(each, type) for each in options):
        return True
    return any(
        issubclass(wanted, each) or issubclass(each, wanted) or (wanted, each) == (int, float) for each in options
    )


def annotation_problems(overload):
    function = overload.function
    try:
        signature = inspect.signature(function.compute)
    except ValueError:  # Some functions in C have none.
        return
    try:
        bound = signature.bind(*[None] * len(CONTEXTS[function.context]), *map(value_class, overload.arguments))
    except TypeError as error:
        yield str(error)
        return
    for name, given in bound.arguments.items():
        for each in given if isinstance(given, tuple) else (given,):
            if not admits(signature.parameters[name].annotation, each):
                yield f"{name} does not take {each.__name__}"
    if not admits(signature.return_annotation, value_class(overload.result)):
        yield f"is annotated to return {signature.return_annotation}"


def result_problems(overload):
    function = overload.function
    choices = [samples(each) + [None] * (not function.strict) for each in overload.arguments]
    if function.context == "session" or not all(choices):
        return
    rng = Random(0)
    wanted = value_class(overload.result)
    for _ in range(CALLS_MAX):
        arguments = [rng.choice(each) for each in choices]
        try:
            result = function.compute(*CONTEXTS[function.context], *arguments)
        except SqlError:
            continue
        except Exception as error:
            yield f"raises {error!r} for {arguments}"
            continue
        if result is None:
            is_right = function.nullable or None in arguments
        else:
            is_right = wanted in (None, type(result)) or isinstance(result, NamedOid)
        if not is_right:
            yield f"returns {result!r} for {arguments}"


def first_problem(overload):
    return next(annotation_problems(overload), None) or next(result_problems(overload), None)


@pytest.mark.parametrize("dialect", Dialect)
def test_the_code_of_each_function_fits_its_signatures(dialect):
    problems = [
        f"{name}({', '.join(kind.name for kind in each.arguments)}) -> {each.result.name}: {problem}"
        for name, overloads in rules_of(dialect).functions.overloads.items()
        for each in overloads
        if (problem := first_problem(each))
    ]
    assert not problems, "\n".join(problems)


def length_or_null(text: str) -> int | None:
    return len(text) or None


@pytest.mark.parametrize(
    ("arguments", "result", "problem"),
    [
        ("text text", "int4", "too many"),
        ("bytea", "int4", "does not take bytes"),
        ("text", "text", "is annotated"),
        ("text", "int4", "returns None"),
    ],
)
def test_a_wrong_signature_is_noticed(arguments, result, problem):
    (overload,) = in_postgres("f", arguments, result, length_or_null).overloads()
    assert problem in first_problem(overload)
