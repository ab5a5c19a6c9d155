"""The SQL functions and operators that take a JSON path, which they read from text."""

from collections.abc import Iterator
from contextlib import suppress
from functools import partial

from argosy.sql.base.errors import SqlError
from argosy.sql.base.json_text import dump, load
from argosy.sql.base.rows import Row, Value
from argosy.sql.functions.json_path import items
from argosy.sql.functions.json_path.compiler import compile_path
from argosy.sql.functions.limits import check_length
from argosy.sql.functions.registry import in_postgres

SIGNATURES = ("jsonb text", "jsonb text jsonb", "jsonb text jsonb bool")
_ARGUMENTS = "jsonb text jsonb? bool?"


def _scope(document: str, variables: str) -> items.Scope:
    if not variables.startswith("{"):
        raise SqlError("22023", '"vars" argument is not an object')
    return items.Scope(load(document), load(variables))


def _query(document: str, path: str, variables: str = "{}", silent: bool = False) -> Iterator[Value]:
    """Yield the items of a path. With `silent`, an error in the document ends them."""
    evaluate, scope = compile_path(path).evaluate, _scope(document, variables)
    try:
        yield from evaluate(scope)
    except SqlError as error:
        if not (silent and items.is_data_error(error)):
            raise


def query_rows(*arguments: Value) -> Iterator[Row]:
    """Evaluate `jsonb_path_query`."""
    return ((dump(each, canonical=True),) for each in _query(*arguments))


def _query_array(*arguments: Value) -> str:
    texts, length = [], 0
    for (text,) in query_rows(*arguments):
        length += len(text) + 2
        check_length(length)
        texts.append(text)
    return f"[{', '.join(texts)}]"


def _first_of(found: Iterator[Value]) -> tuple[Value, int]:
    """Return the first item and the number of all. The later ones can still raise an error."""
    first, count = None, 0
    for count, each in enumerate(found, 1):
        first = each if count == 1 else first
    return first, count


def _query_first(*arguments: Value) -> str | None:
    first, count = _first_of(_query(*arguments))
    return dump(first, canonical=True) if count else None


def _exists(document: str, path: str, variables: str = "{}", silent: bool = False) -> bool | None:
    (mode, evaluate, _), scope = compile_path(path), _scope(document, variables)
    return items.exists(mode, evaluate, scope) if silent else items.has_items(mode, evaluate(scope))


def _match(document: str, path: str, variables: str = "{}", silent: bool = False) -> bool | None:
    first, count = _first_of(_query(document, path, variables, silent))
    if count == 1 and isinstance(first, (bool, type(None))):
        return first
    if silent:
        return None
    raise SqlError("22038", "single boolean result is expected")


def has_arithmetic(path: str) -> bool:
    """Return whether a text is a valid path that computes numbers."""
    with suppress(SqlError):
        return compile_path(path).has_arithmetic
    return False


FUNCTIONS = (
    in_postgres("jsonb_path_query_first", _ARGUMENTS, "jsonb", _query_first, nullable=True),
    in_postgres("jsonb_path_query_array", _ARGUMENTS, "jsonb", _query_array),
    in_postgres("jsonb_path_exists", _ARGUMENTS, "bool", _exists, nullable=True),
    in_postgres("jsonb_path_match", _ARGUMENTS, "bool", _match, nullable=True),
    in_postgres("@?", "jsonb text", "bool", partial(_exists, silent=True), nullable=True),
    in_postgres("@@", "jsonb text", "bool", partial(_match, silent=True), nullable=True),
)
