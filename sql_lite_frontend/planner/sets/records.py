"""Records: the rows of a function as single values in the select list, and rows that are read from JSON objects.

There are no composite types. A record as a value is text in PostgreSQL's format for records, and its declared type
lists the names and types of its columns, so that `(value).name` can read one back.
"""

import re
from collections.abc import Sequence
from functools import partial

from argosy.sql.base.datatypes.builtin.fractions import value_type
from argosy.sql.base.datatypes.builtin.text import Record
from argosy.sql.base.datatypes.pg_types import TYPES_BY_NAME, pg_type_of, text_decoder, text_encoder
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression.nodes import Constant, Expression, Field, Operation
from argosy.sql.functions.arrays.sets import json_records
from argosy.sql.parser import ast
from argosy.sql.planner.binding.registry import Arguments, form
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.pg_rules.casts import type_of
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.functions import convert_to_signature

JSON_RECORD_FUNCTIONS = ("json_to_record", "json_to_recordset", "jsonb_to_record", "jsonb_to_recordset")
_NEEDS_QUOTES = re.compile(r'[(),"\\\s]|\A\Z', re.ASCII)
_MEMBER = re.compile(r'(?:"((?:[^"]++|"")*+)"|([^,)]*+))[,)]')


def _quote(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '""') + '"' if _NEEDS_QUOTES.search(text) else text


def as_record(fields: Sequence[Field]) -> Expression:
    """Return one value that holds all `fields`. It is NULL if they all are, as they are once the function has ended."""
    writers = [text_encoder(each) for each in fields]

    def write(*values: Value) -> str | None:
        parts = ["" if each is None else _quote(writer(each)) for writer, each in zip(writers, values, strict=True)]
        return f"({','.join(parts)})" if any(parts) else None

    declared = Record(tuple((each.name, pg_type_of(each).name) for each in fields))
    return Operation("record", tuple(fields), Type.TEXT, True, write, strict=False, declared=declared)


def _field(args: Arguments, site: Site) -> Expression:
    record, name = args
    assert isinstance(name, Constant), "the parser gives the name as a constant"
    if not isinstance(record.declared, Record):
        message = (
            f"column notation .{name.value} applied to type {type_of(record).sql_name}, which is not a composite type"
        )
        raise SqlError("42809", message, site.location)
    columns = dict(record.declared.columns)
    if name.value not in columns:
        raise SqlError("42703", f'could not identify column "{name.value}" in record data type', site.location)
    position, result = list(columns).index(name.value), TYPES_BY_NAME[columns[name.value]].info
    decode = text_decoder(result)

    def read(text: str) -> Value:
        quoted, bare = list(_MEMBER.finditer(text, 1))[position].groups()
        if quoted is None:
            return decode(bare) if bare else None
        return decode(quoted.replace('""', '"').replace("\\\\", "\\"))

    return Operation(f"field_{name.value}", (record,), result.type, True, read, declared=result.declared)


def _without_columns(_: Arguments, site: Site) -> Expression:
    message = 'a column definition list is required for functions returning "record"'
    raise SqlError("42601", message, site.location, f"write FROM {site.name}(…) AS t (name type, …)")


def bind_json_records(args: Arguments, columns: Sequence[ast.Cast], site: Site) -> SetCall:
    """Bind a function in FROM that has a column definition list. Each column is a cast of its name to its type."""
    if site.name not in JSON_RECORD_FUNCTIONS:
        message = 'a column definition list is only allowed for functions returning "record"'
        raise SqlError("42601", message, site.location)
    (document,), _ = convert_to_signature(args, (site.name.partition("_")[0],), site)
    types = {each.argument.value: each for each in columns if isinstance(each.argument, ast.Constant)}
    if len(types) < len(columns):
        raise SqlError("42701", "a column name is specified more than once", site.location)
    fields = tuple(Field(name, each.type, True, declared=value_type(each).declared) for name, each in types.items())
    return SetCall(site.name, (document, site.zone()), fields, partial(json_records, site.name, types), strict=False)


FUNCTIONS = (
    form(_field, "field of"),
    form(_without_columns, *JSON_RECORD_FUNCTIONS),
)
