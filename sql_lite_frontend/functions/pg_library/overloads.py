"""The choice among the overloads of one of PostgreSQL's functions or operators."""

from collections.abc import Callable, Sequence

from argosy.sql.base.datatypes.pg_types import PgType, named_type
from argosy.sql.functions.pg_library.conversions import is_implicit
from argosy.sql.functions.registry import Overload

ANY = named_type("any")  # An argument of this type is passed as it is.
UNKNOWN = named_type("unknown")
Types = tuple[PgType, ...]


Candidate = tuple[Overload, Types]


def best_overloads(name: str, overloads: Sequence[Overload], actual: Types) -> Sequence[Candidate]:
    """Return the overloads that fit best, with their argument types. More than one means that the call is ambiguous.

    The steps are those of "Type Conversion" in PostgreSQL's manual.
    """
    expected = ((each, each.expected(each.arguments, len(actual))) for each in overloads)
    return best_candidates(name, [(each, types) for each, types in expected if types is not None], actual)


def best_candidates[T](name: str, candidates: list[tuple[T, Types]], actual: Types) -> list[tuple[T, Types]]:
    """Like `best_overloads`, for any candidates that have the right number of argument types."""
    candidates = [each for each in candidates if all(map(_accepts, actual, each[1]))]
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


def _with_most[T](
    candidates: list[tuple[T, Types]], actual: Types, test: Callable[[PgType, PgType], bool]
) -> list[tuple[T, Types]]:
    counts = [sum(map(test, actual, types)) for _, types in candidates]
    return [each for each, count in zip(candidates, counts, strict=True) if count == max(counts)]


def _for_unknown[T](candidates: list[tuple[T, Types]], position: int) -> list[tuple[T, Types]]:
    """Keep the candidates that take a string at `position`, or the preferred type if all agree on a category."""
    categories = {types[position].category for _, types in candidates}
    if "S" in categories:
        candidates = [each for each in candidates if each[1][position].category == "S"]
    elif len(categories) > 1:
        return candidates
    return [each for each in candidates if each[1][position].preferred] or candidates
