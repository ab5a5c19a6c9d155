"""Expressions whose names are looked up and whose types are known: what plans hold and functions are made of.

Owns their forms, and walking over them. Read next: sql_lite_frontend/planner/binder.py.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from typing import Any

from argosy.sql.base.types import Type


@dataclass(frozen=True, slots=True, eq=False)
class Field:
    """A column of some node's rows; each is itself only, wherever it stands in a row."""

    name: str
    type: Type
    nullable: bool
    table: str = ""
    position: int = -1  # in its table
    literal: bool = False  # is_written was true of all its values

    def __str__(self) -> str:
        return f"{self.table}.{self.name}" if self.table else self.name


@dataclass(frozen=True, slots=True)
class Constant:
    """A value."""

    value: Any
    type: Type

    @property
    def nullable(self) -> bool:
        """Is it NULL?"""
        return self.value is None

    def __str__(self) -> str:
        if self.value is None:
            return "NULL"
        return str(self.value) if self.type is Type.EXACT_REAL else repr(self.value)


@dataclass(frozen=True, slots=True)
class Parameter:
    """The value given for a place in the text; a plan is made for what is known of it.

    With a `name`: a subquery's answer, or a column around a subquery (sql_lite_frontend/planner/subquery.py).
    """

    position: int
    type: Type
    nullable: bool
    name: str = ""
    literal: bool = True

    def __str__(self) -> str:
        return self.name or f"?{self.position + 1}"


@dataclass(frozen=True, slots=True)
class Operation:
    """An operator, or with the name of a function its call.

    `function` is not None: strict, NULL if an argument is NULL, else the function's value of them.
    Else `name` is one of and, or, not, `=` and its kin, is_null, is_true, is_false, distinct_from, in, case, coalesce,
    answer and among (of a subquery).

    `exact` is set on a REAL operation whose only REAL inputs are float parameters. It is the same calculation in
    decimal, which the binder uses instead if the result meets a NUMERIC.
    """

    name: str
    arguments: tuple[Any, ...]
    type: Type
    nullable: bool
    function: Callable[..., Any] | None = field(default=None, compare=False)  # name and arguments say which
    exact: "Expression | None" = field(default=None, compare=False, repr=False)

    def __str__(self) -> str:
        inner = [str(each) for each in self.arguments]
        if len(inner) == 2 and not self.name[0].isalpha():
            return f"({inner[0]} {self.name} {inner[1]})"
        if self.name in ("and", "or"):
            return "(" + f" {self.name} ".join(inner) + ")"
        return f"{self.name}({', '.join(inner)})"


Expression = Field | Constant | Parameter | Operation


def is_literal(expression: Expression) -> bool:
    """Is it a number as it was written or given, here or in a query inside? Then it is exact beside a NUMERIC."""
    match expression:
        case Constant():
            return True
        case Operation(name, arguments):
            return name in ("answer", "to_REAL") and is_literal(arguments[0])
    return expression.literal


def walk(expression: Expression) -> Iterator[Expression]:
    """The expression and all inside it."""
    yield expression
    if isinstance(expression, Operation):
        for each in expression.arguments:
            yield from walk(each)


def referenced_fields(*expressions: Expression | None) -> dict[Field, None]:
    """The fields that these need, in the order in which they first stand there."""
    return {
        each: None
        for expression in expressions
        if expression is not None
        for each in walk(expression)
        if isinstance(each, Field)
    }


def substitute(expression: Expression, replacer: Callable[[Expression], Expression | None]) -> Expression:
    """The expression with every part exchanged for which `new` has something."""
    replacement = replacer(expression)
    if replacement is not None:
        return replacement
    if not isinstance(expression, Operation):
        return expression
    arguments = tuple(substitute(each, replacer) for each in expression.arguments)
    return expression if arguments == expression.arguments else replace(expression, arguments=arguments, exact=None)


def split_conjuncts(condition: Expression | None) -> tuple[Expression, ...]:
    """What must all be true."""
    if condition is None:
        return ()
    if isinstance(condition, Operation) and condition.name == "and":
        return tuple(part for each in condition.arguments for part in split_conjuncts(each))
    return (condition,)


def conjoin(*conditions: Expression | None) -> Expression | None:
    """One condition for all of these; None says nothing."""
    parts = tuple(part for each in conditions for part in split_conjuncts(each))
    if len(parts) < 2:
        return parts[0] if parts else None
    return Operation("and", parts, Type.BOOLEAN, any(each.nullable for each in parts))
