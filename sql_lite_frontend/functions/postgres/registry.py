"""The table of PostgreSQL's functions and operators, and the choice among their overloads."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import lru_cache
from typing import Any

from argosy.sql.base.postgres.types import PgType, named_type
from argosy.sql.functions.postgres.conversions import is_implicit

ANY = named_type("any")  # An argument of this type is passed as it is.
UNKNOWN = named_type("unknown")
Types = tuple[PgType, ...]


@dataclass(frozen=True, slots=True)
class Function:
    """One overload. See `define`."""

    arguments: Types
    result: PgType
    compute: Callable[..., Any]
    variadic: bool
    nullable: bool
    strict: bool
    volatile: bool
    context: str
    label: str

    def expected_types(self, count: int) -> Types | None:
        """Return the types of `count` arguments, or None if the function does not take that many."""
        types = self.arguments + self.arguments[-1:] * (self.variadic * (count - len(self.arguments)))
        return types if len(types) == count else None


FUNCTIONS: dict[str, list[Function]] = {}


def define(
    names: str,
    arguments: str,
    result: str,
    compute: Callable[..., Any],
    *,
    nullable: bool = False,
    strict: bool = True,
    volatile: bool = False,
    context: str = "",
    label: str = "",
) -> None:
    """Add an overload under each of `names`. Names and types are separated by spaces.

    Types have their catalog names. `int4[]` is an array, `int4?` is optional, and a last `text...` can be repeated.
    A `strict` function is NULL if an argument is NULL, and a `nullable` one can also be NULL otherwise. With `context`,
    `compute` first receives the session's `zone` or the whole `environment`.

    `label` is the name in a plan. A function needs one if the other dialect gives its name another meaning for the same
    types, because an index on an expression is matched by name.
    """
    words = arguments.removesuffix("...").split()
    types = tuple(named_type(each.removesuffix("?")) for each in words)
    options = arguments.endswith("..."), nullable, strict, volatile, context
    for name in names.split():
        for count in range(len(types) - arguments.count("?"), len(types) + 1):
            function = Function(types[:count], named_type(result), compute, *options, label or name)
            FUNCTIONS.setdefault(name, []).append(function)
    best_overloads.cache_clear()


Candidate = tuple[Function, Types]


@lru_cache(4096)
def best_overloads(name: str, actual: Types) -> Sequence[Candidate]:
    """Return the overloads that fit best, with their argument types. More than one means that the call is ambiguous.

    The steps are those of "Type Conversion" in PostgreSQL's manual.
    """
    candidates = [
        (each, types)
        for each in FUNCTIONS.get(name, ())
        if (types := each.expected_types(len(actual))) is not None and all(map(_accepts, actual, types))
    ]
    known = {each for each in actual if each is not UNKNOWN}
    assumed = (*known,) * len(actual) if len(known) == 1 else None  # if the unknown ones are like the known ones
    if not name[0].isalpha() and (exact := [each for each in candidates if each[1] == assumed]):
        return exact[:1]
    candidates = _with_most(candidates, actual, lambda given, wanted: given is wanted)
    candidates = _with_most(candidates, actual, _is_preferred)
    for position, given in enumerate(actual):
        if given is UNKNOWN and len(candidates) > 1:
            candidates = _for_unknown(candidates, position)
    if len(candidates) > 1 and assumed:
        candidates = [each for each in candidates if all(map(_accepts, assumed, each[1]))] or candidates
    return candidates


def _accepts(given: PgType, wanted: PgType) -> bool:
    return given is UNKNOWN or wanted is ANY or is_implicit(given, wanted)


def _is_preferred(given: PgType, wanted: PgType) -> bool:
    return given is wanted or (wanted.preferred and wanted.category == given.category)


def _with_most(candidates: list[Candidate], actual: Types, test: Callable[[PgType, PgType], bool]) -> list[Candidate]:
    counts = [sum(map(test, actual, types)) for _, types in candidates]
    return [each for each, count in zip(candidates, counts, strict=True) if count == max(counts)]


def _for_unknown(candidates: list[Candidate], position: int) -> list[Candidate]:
    """Keep the candidates that take a string at `position`, or the preferred type if all agree on a category."""
    categories = {types[position].category for _, types in candidates}
    if "S" in categories:
        candidates = [each for each in candidates if each[1][position].category == "S"]
    elif len(categories) > 1:
        return candidates
    return [each for each in candidates if each[1][position].preferred] or candidates
