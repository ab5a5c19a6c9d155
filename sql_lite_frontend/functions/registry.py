"""The entry that describes a built-in function or operator, and the overloads that it stands for.

A module lists its entries in `FUNCTIONS`. Each dialect collects those lists in its registry, together with the
functions whose types a signature cannot describe (sql_lite_frontend/planner/binding/registry.py).
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import KW_ONLY, dataclass, replace
from functools import partial
from itertools import product
from typing import Any, Literal, TypeVar

from argosy.sql.base.datatypes.pg_types import PgType, named_type
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.types import Type

T = TypeVar("T")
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
    compute: Callable[..., Any]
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

    def __post_init__(self) -> None:
        is_pure = not (self.volatile or self.context)
        assert is_pure or Dialect.ARGOSY not in self.dialects, "Argosy's dialect binds such a function with a form"
        assert not self.pushdown or (is_pure and self.strict and not self.nullable), "a range cannot evaluate this"

    def overloads(self) -> Iterator["Overload"]:
        """Yield an overload for each list of argument types."""
        words = [each.removesuffix("?").split("/") for each in self.arguments.removesuffix("...").split()]
        for count in range(len(words) - self.arguments.count("?"), len(words) + 1):
            for names in product(*words[:count]):
                result, *arguments = (_OWN_TYPES.get(each) or named_type(each) for each in (self.result, *names))
                storage_types = tuple(each.type or Type.NULL for each in arguments)
                yield Overload(self, tuple(arguments), result, storage_types, result.type or Type.NULL)


in_argosy = partial(Function, (Dialect.ARGOSY,))
in_postgres = partial(Function, (Dialect.POSTGRES,))
in_both = partial(Function, tuple(Dialect))


@dataclass(frozen=True, slots=True)
class Overload:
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

    def expected(self, types: tuple[T, ...], count: int) -> tuple[T, ...] | None:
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
