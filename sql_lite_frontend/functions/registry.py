"""The entries that describe the built-in functions and operators, and the signatures that they stand for.

A module lists its entries in `FUNCTIONS`. Each dialect collects those lists in its registry, together with the
functions whose types a signature cannot describe (sql_lite_frontend/planner/binding/registry.py).
"""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import KW_ONLY, dataclass, replace
from functools import cached_property, partial
from itertools import product
from typing import Literal

from argosy.node.base.records import Record
from argosy.node.protocol.versions import FIRST_VERSION
from argosy.sql.base.datatypes.pg_types import PgType, named_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.functions.accumulators import Count

Context = Literal["", "zone", "environment", "session"]
# The types that only Argosy's dialect has.
_OWN_TYPES = {
    "exact": replace(named_type("float8"), name="exact", type=Type.EXACT_REAL),
    "dynamic": replace(named_type("text"), name="dynamic", type=Type.ANY),
}


@dataclass(frozen=True, slots=True)
class Function:
    """A scalar function or an operator. Create one with `in_argosy`, `in_postgres` or `in_both`.

    `names` and `arguments` are separated by spaces. Types have their names in PostgreSQL's catalog, and Argosy's
    dialect reads each as its storage type. `int4[]` is an array, `text/bytea` is either type, `int4?` is optional, and
    a last `text...` can be repeated.
    """

    dialects: tuple[Dialect, ...]
    names: str
    arguments: str
    result: str
    compute: Callable[..., Value]
    _: KW_ONLY
    strict: bool = True  # The result is NULL if an argument is NULL.
    nullable: bool = False  # The result can also be NULL otherwise.
    volatile: bool = False  # Each call has an effect or a new result.
    # `compute` first receives the time zone, the `Environment`, or an `Environment` that has its `session`.
    context: Context = ""
    pushdown: bool = False  # A range may evaluate it (sql_lite_frontend/pushdown/operations.py).
    internal: bool = False  # Only the parser generates calls, so users are not shown the function.
    # The name in a plan. A function needs one if the other dialect gives its name another meaning for the same types,
    # because an index on an expression is matched by name.
    label: str = ""
    since: int = FIRST_VERSION  # the cluster version from which a stored expression or a view can call it

    def __post_init__(self) -> None:
        is_pure = not (self.volatile or self.context)
        assert is_pure or Dialect.ARGOSY not in self.dialects, "Argosy's dialect binds such a function with a form"
        assert not self.pushdown or (is_pure and self.strict and not self.nullable), "a range cannot evaluate this"

    def overloads(self) -> Iterator["Overload"]:
        """Yield an overload for each list of argument types."""
        for arguments in _argument_lists(self.arguments):
            result, storage_types = _type(self.result), tuple(each.type or Type.NULL for each in arguments)
            yield Overload(self, arguments, result, storage_types, result.type or Type.NULL)


def _type(name: str) -> PgType:
    return _OWN_TYPES.get(name) or named_type(name)


def _argument_lists(arguments: str) -> Iterator[tuple[PgType, ...]]:
    choices = [list(map(_type, each.removesuffix("?").split("/"))) for each in arguments.removesuffix("...").split()]
    for count in range(len(choices) - arguments.count("?"), len(choices) + 1):
        yield from product(*choices[:count])


in_argosy = partial(Function, (Dialect.ARGOSY,))
in_postgres = partial(Function, (Dialect.POSTGRES,))
in_both = partial(Function, tuple(Dialect))


class Overload(Record):
    """One signature of a function, in PostgreSQL's types and in storage types."""

    function: Function
    arguments: tuple[PgType, ...]
    result: PgType
    argument_types: tuple[Type, ...]
    return_type: Type

    @property
    def is_exact(self) -> bool:
        """Whether this overload is for decimal literals. Only a call with such an argument considers it."""
        return Type.EXACT_REAL in self.argument_types

    def expected[T](self, types: tuple[T, ...], count: int) -> tuple[T, ...] | None:
        """Extend the argument types to `count` arguments, or return None if the function does not take that many."""
        if count > len(types) and self.function.arguments.endswith("..."):
            return types + types[-1:] * (count - len(types))
        return types if len(types) == count else None


def overloads_by_name(dialect: Dialect, functions: Iterable[Function]) -> dict[str, list[Overload]]:
    """Return the overloads that a dialect has under each name, in the order of `functions`."""
    found: dict[str, list[Overload]] = {}
    for function in functions:
        for name in function.names.split() if dialect in function.dialects else ():
            found.setdefault(name, []).extend(function.overloads())
    return found


Signature = tuple[tuple[PgType, ...], PgType]


@dataclass(frozen=True)
class SpecialFunction:
    """A function whose calls the planner treats in a way of its own. Its subclass says how.

    `argosy` holds its signatures in that dialect, as in `int8 int4? -> text, float8/interval -> same`. The arguments
    are as in a `Function`, `anyelement` is any type, and `same` is the type of the last argument. `postgres` holds
    those of the other dialect if they differ. A dialect without signatures does not have the function.
    """

    names: str
    argosy: str
    _: KW_ONLY
    postgres: str | None = None
    volatile: bool = False  # Each call has an effect.
    since: int = FIRST_VERSION  # the cluster version from which a stored expression or a view can call it

    @cached_property
    def signatures(self) -> dict[Dialect, list[Signature]]:
        """The argument types and the result type of each overload, by dialect."""
        texts = {Dialect.ARGOSY: self.argosy, Dialect.POSTGRES: self.argosy if self.postgres is None else self.postgres}
        return {
            dialect: [
                (types, types[-1] if result == "same" else _type(result))
                for arguments, result in re.findall(r"([^,]*)-> ([^,]+)", text)
                for types in _argument_lists(arguments)
            ]
            for dialect, text in texts.items()
        }


@dataclass(frozen=True)
class Aggregate(SpecialFunction):
    """An aggregate function. `make` returns the accumulator of one group.

    An accumulator has one input, whose type is the argument of the signatures of Argosy's dialect.
    """

    make: Callable[..., Count]
    _: KW_ONLY
    pushdown: tuple[str, ...] = ()  # the partial aggregates from which it is computed, if ranges compute those
    combiner: str = ""  # the internal function that makes the input from the arguments
    has_separator: bool = False  # `make` takes the second argument.
    within_group: bool = False  # It is called with WITHIN GROUP.

    def result_type(self, argument: Type) -> Type | None:
        """Return the result type in Argosy's dialect, or None if the function does not accept the argument's type."""
        for (expected,), result in self.signatures[Dialect.ARGOSY]:
            if expected.type in (None, argument) or argument is Type.NULL:
                return argument if result is expected and "same" in self.argosy else result.type
        return None


@dataclass(frozen=True)
class SessionFunction(SpecialFunction):
    """A function that the method of `SessionCalls` with its name implements. If it `waits`, it needs a stack."""

    _: KW_ONLY
    nullable: bool = False
    stable: bool = False  # It has one value throughout a statement, so it can narrow a scan.
    waits: bool = True

    @property
    def argument_types(self) -> tuple[Type, ...]:
        """The storage types of all arguments, including the optional ones."""
        return tuple(each.type or Type.NULL for each in self.signatures[Dialect.ARGOSY][-1][0])


def by_name[P: SpecialFunction](entries: Iterable[P], dialect: Dialect | None = None) -> dict[str, P]:
    """Return the entries under each of their names. With `dialect`, return only those that it has."""
    return {name: each for each in entries if not dialect or each.signatures[dialect] for name in each.names.split()}
