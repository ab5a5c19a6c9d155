"""Records: the rows of a function as single values in the select list, and rows that are read from JSON objects."""

from collections.abc import Iterator, Sequence
from datetime import tzinfo

from argosy.sql.base.datatypes.builtin.records import RECORD, RowValue
from argosy.sql.base.datatypes.user_types import Composite, composite_of, has_regclass, record_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Value
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions.arrays.sets import json_records
from argosy.sql.parser import ast
from argosy.sql.planner.binding.composites import make_row, unless_all_null
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site, UnboundCallError
from argosy.sql.planner.domains import validator
from argosy.sql.planner.pg_rules.resolution import undefined_call
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.functions import convert_to_signature, set_function

JSON_RECORD_FUNCTIONS = ("json_to_record", "json_to_recordset", "jsonb_to_record", "jsonb_to_recordset")
_POPULATE_ONE = ("json_populate_record", "jsonb_populate_record")
_POPULATE_SET = ("json_populate_recordset", "jsonb_populate_recordset")


def as_record(fields: Sequence[Field]) -> Expression:
    """Return one value that holds all `fields`. It is NULL if they all are, as they are once the function has ended."""
    return unless_all_null(make_row(fields, record_type((each.name, each) for each in fields)), fields)


def _without_columns(_: Arguments, site: Site) -> Expression:
    message = 'a column definition list is required for functions returning "record"'
    raise SqlError("42601", message, site.location, f"write FROM {site.name}(…) AS t (name type, …)")


def bind_json_records(args: Arguments, columns: Sequence[ast.Cast], site: Site) -> SetCall:
    """Bind a function in FROM that has a column definition list. Each column is a cast of its name to its type."""
    if site.name in (*_POPULATE_ONE, *_POPULATE_SET):
        message = f"{site.name} with a column definition list is not supported"
        raise SqlError("0A000", message, site.location, f"use {site.name.replace('populate', 'to')}")
    if site.name not in JSON_RECORD_FUNCTIONS:
        message = 'a column definition list is only allowed for functions returning "record"'
        raise UnboundCallError("42601", message, site.location)
    types = {each.argument.value: each for each in columns if isinstance(each.argument, ast.Constant)}
    if len(types) < len(columns):
        raise SqlError("42701", "a column name is specified more than once", site.location)
    return _records(record_type(types.items()), Constant(None, RECORD), args, site)


def _records(row: Composite, base: Expression, args: Arguments, site: Site) -> SetCall:
    (document,), _ = convert_to_signature(args, (site.name.partition("_")[0],), site)
    validate = validator(RECORD, row)

    def records(defaults: RowValue | None, text: str | None, zone: tzinfo) -> Iterator[Row]:
        for each in json_records(site.name, row, defaults, text, zone):
            if validate is not None:
                validate(each)
            yield (each,)

    result = Field("", RECORD, True, declared=row)
    return SetCall(site.name, (base, document, site.zone()), (result,), records, strict=False)


def _populate_set(args: Arguments, site: Site) -> SetCall:
    if len(args) != 2:
        raise undefined_call(args, site)
    if args[0].type is not RECORD:
        raise UnboundCallError("42804", f"first argument of {site.name} must be a row type", site.location)
    if (row := composite_of(args[0])) is None or has_regclass(row):
        message = f"{site.name} needs a row type whose fields are known, and are not of type regclass"
        raise SqlError("0A000", message, site.location)
    return _records(row, args[0], args[1:], site)


def _populate_one(args: Arguments, site: Site) -> Expression:
    call = _populate_set(args, site)

    def populate(base: RowValue | None, text: str | None, zone: tzinfo) -> Value:
        return base if text is None else next(iter(call.function(base, text, zone)))[0]

    return Operation(site.name, call.arguments, RECORD, True, populate, strict=False, declared=call.fields[0].declared)


FUNCTIONS = (
    form(_without_columns, *JSON_RECORD_FUNCTIONS),
    form(_populate_one, *_POPULATE_ONE),
    *(set_function(_populate_set, each) for each in _POPULATE_SET),
)
