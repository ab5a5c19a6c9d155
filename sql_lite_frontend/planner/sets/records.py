"""Records: the rows of a function as single values in the select list, and rows that are read from JSON objects."""

from collections.abc import Iterator, Sequence
from datetime import tzinfo

from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.user_types import record_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row
from argosy.sql.expression.nodes import Expression, Field
from argosy.sql.functions.arrays.sets import json_records
from argosy.sql.parser import ast
from argosy.sql.planner.binding.composites import make_row, unless_all_null
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site, UnboundCallError
from argosy.sql.planner.domains import validator
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.functions import convert_to_signature

JSON_RECORD_FUNCTIONS = ("json_to_record", "json_to_recordset", "jsonb_to_record", "jsonb_to_recordset")


def as_record(fields: Sequence[Field]) -> Expression:
    """Return one value that holds all `fields`. It is NULL if they all are, as they are once the function has ended."""
    return unless_all_null(make_row(fields, record_type((each.name, each) for each in fields)))


def _without_columns(_: Arguments, site: Site) -> Expression:
    message = 'a column definition list is required for functions returning "record"'
    raise SqlError("42601", message, site.location, f"write FROM {site.name}(…) AS t (name type, …)")


def bind_json_records(args: Arguments, columns: Sequence[ast.Cast], site: Site) -> SetCall:
    """Bind a function in FROM that has a column definition list. Each column is a cast of its name to its type."""
    if site.name not in JSON_RECORD_FUNCTIONS:
        message = 'a column definition list is only allowed for functions returning "record"'
        raise UnboundCallError("42601", message, site.location)
    (document,), _ = convert_to_signature(args, (site.name.partition("_")[0],), site)
    types = {each.argument.value: each for each in columns if isinstance(each.argument, ast.Constant)}
    if len(types) < len(columns):
        raise SqlError("42701", "a column name is specified more than once", site.location)
    row = record_type(types.items())
    validate = validator(RECORD, row)

    def records(text: str | None, zone: tzinfo) -> Iterator[Row]:
        for each in json_records(site.name, row, text, zone):
            if validate is not None:
                validate(each)
            yield (each,)

    return SetCall(site.name, (document, site.zone()), (Field("", RECORD, True, declared=row),), records, strict=False)


FUNCTIONS = (form(_without_columns, *JSON_RECORD_FUNCTIONS),)
