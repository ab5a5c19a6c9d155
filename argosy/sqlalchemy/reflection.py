"""The dialect's inspection methods, which translate the JSON of SHOW CATALOG (`docs/reference/sql-statements.md`)."""

# ruff: noqa: D102

import json
import re
from typing import Any

from sqlalchemy import Connection, exc, types, util
from sqlalchemy.dialects import postgresql
from sqlalchemy.engine.default import DefaultDialect

Document = dict[str, Any]
SCHEMA = "public"
_SCHEMA_NAMES = (None, SCHEMA, "main")
_RELATIONS = ("table", "view")
_PARAMETER_COLON = re.compile(r"(?<![:\w\\]):(?=\w++(?!:))")
_TYPES: dict[str, Any] = {
    "BLOB": types.LargeBinary,
    "BOOLEAN": types.BOOLEAN,
    "CHAR": types.CHAR,
    "DATE": types.DATE,
    "INTEGER": types.INTEGER,
    "INTEGER UNSIGNED": types.INTEGER,
    "INTERVAL": lambda places=None: types.Interval(second_precision=places),
    "JSON": types.JSON,
    "JSONB": postgresql.JSONB,
    "NUMERIC": types.NUMERIC,
    "REAL": types.DOUBLE_PRECISION,
    "SMALLINT": types.SMALLINT,
    "TEXT": types.TEXT,
    "TIME": lambda places=None: types.TIME() if places is None else postgresql.TIME(False, places),
    "TIMESTAMP": lambda places=None: types.TIMESTAMP() if places is None else postgresql.TIMESTAMP(False, places),
    "TIMESTAMPTZ": lambda places=None: types.TIMESTAMP(True) if places is None else postgresql.TIMESTAMP(True, places),
    "TSQUERY": postgresql.TSQUERY,
    "TSVECTOR": postgresql.TSVECTOR,
    "UUID": types.UUID,
    "VARCHAR": types.VARCHAR,
    # Only PostgreSQL connections create the following types.
    '"char"': lambda: types.CHAR(1),
    "FLOAT4": types.REAL,
    "FLOAT8": types.DOUBLE_PRECISION,
    "INET": postgresql.INET,
    "OID": postgresql.OID,
    "PG_ENUM": lambda *_: types.TEXT(),  # The arguments are the digits in the type's name.
    **dict.fromkeys(("BPCHAR", "NAME"), types.TEXT),
    **dict.fromkeys(("INT4", "INT8", "REGCONFIG", "XID"), types.INTEGER),
}


class ReflectingDialect(DefaultDialect):
    """The base class of the dialect, with the methods that `sqlalchemy.inspect` calls. SQLAlchemy documents them."""

    def _get_default_schema_name(self, connection: Connection) -> str:
        return SCHEMA

    def get_schema_names(self, connection: Connection, **kw: Any) -> list[str]:
        return [SCHEMA]

    def get_table_names(self, connection: Connection, schema: str | None = None, **kw: Any) -> list[str]:
        return _names(connection, "table", schema, kw)

    def get_view_names(self, connection: Connection, schema: str | None = None, **kw: Any) -> list[str]:
        return _names(connection, "view", schema, kw)

    def get_sequence_names(self, connection: Connection, schema: str | None = None, **kw: Any) -> list[str]:
        return _names(connection, "sequence", schema, kw)

    def _no_names(self, connection: Connection, schema: str | None = None, **kw: Any) -> list[str]:
        return []

    get_temp_table_names = get_temp_view_names = get_materialized_view_names = _no_names

    def has_table(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> bool:
        self._ensure_has_table_connection(connection)
        return _find(connection, table_name, _RELATIONS, schema, kw) is not None

    def has_sequence(self, connection: Connection, sequence_name: str, schema: str | None = None, **kw: Any) -> bool:
        return _find(connection, sequence_name, ("sequence",), schema, kw) is not None

    def get_view_definition(self, connection: Connection, view_name: str, schema: str | None = None, **kw: Any) -> Any:
        return _require(connection, view_name, schema, kw, ("view",))["query"]

    def get_table_comment(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        return {"text": _require(connection, table_name, schema, kw)["comment"]}

    def get_table_options(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        _require(connection, table_name, schema, kw)
        return {}

    def get_columns(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        return [_column(each) for each in _require(connection, table_name, schema, kw)["columns"]]

    def get_pk_constraint(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        key = _require(connection, table_name, schema, kw).get("primary_key")
        if key is None:
            return {"name": None, "constrained_columns": []}
        return {"name": key["name"], "constrained_columns": key["columns"], "comment": key["comment"]}

    def get_foreign_keys(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        return [_foreign_key(each, schema) for each in _parts(connection, table_name, "foreign_keys", schema, kw)]

    def get_indexes(self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any) -> Any:
        indexes = _parts(connection, table_name, "indexes", schema, kw)
        return [_index(each) for each in indexes if not each["constraint"] and not each["building"]]

    def get_unique_constraints(
        self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any
    ) -> Any:
        return [
            {"name": each["name"], "column_names": [key["column"] for key in each["keys"]], "comment": each["comment"]}
            for each in _parts(connection, table_name, "indexes", schema, kw)
            if each["constraint"]
        ]

    def get_check_constraints(
        self, connection: Connection, table_name: str, schema: str | None = None, **kw: Any
    ) -> Any:
        return [
            {"name": each["name"], "sqltext": _escape(each["condition"]), "comment": each["comment"]}
            for each in _parts(connection, table_name, "checks", schema, kw)
        ]


def _catalog(connection: Connection, schema: str | None, options: Document, name: str = "") -> dict[str, Any]:
    """Return the kind and the JSON text of each object by name. The result may leave out all objects but `name`.

    An inspector has a cache, so one statement serves all its calls, and they all see the same schema.
    """
    if schema not in _SCHEMA_NAMES:
        return {}
    cache = options.get("info_cache")
    if cache is None:
        return _show_catalog(connection, name)
    if "argosy_catalog" not in cache:
        cache["argosy_catalog"] = _show_catalog(connection, "")
    catalog: dict[str, Any] = cache["argosy_catalog"]
    return catalog


def _show_catalog(connection: Connection, name: str) -> dict[str, Any]:
    is_valid = 0 < len(name.encode(errors="replace")) <= connection.dialect.max_identifier_length
    argument = f" {connection.dialect.identifier_preparer.quote_identifier(name)}" if is_valid else ""
    return {each: (kind, text) for kind, each, text in connection.exec_driver_sql(f"SHOW CATALOG{argument}")}


def _names(connection: Connection, kind: str, schema: str | None, options: Document) -> list[str]:
    return [name for name, (found, _) in _catalog(connection, schema, options).items() if found == kind]


def _find(
    connection: Connection, name: str, kinds: tuple[str, ...], schema: str | None, options: Document
) -> Document | None:
    kind, text = _catalog(connection, schema, options, name).get(name, ("", ""))
    return json.loads(text) if kind in kinds else None


def _require(
    connection: Connection, name: str, schema: str | None, options: Document, kinds: tuple[str, ...] = _RELATIONS
) -> Document:
    document = _find(connection, name, kinds, schema, options)
    if document is None:
        raise exc.NoSuchTableError(f"{schema}.{name}" if schema else name)
    return document


def _parts(connection: Connection, table: str, key: str, schema: str | None, options: Document) -> list[Document]:
    """Return a table's indexes or constraints in the order of their names. A view has none."""
    return sorted(_require(connection, table, schema, options).get(key, ()), key=lambda each: each["name"])


def _escape(sql: str) -> str:
    """Protect the colons that `sqlalchemy.text` would take for parameters, as in the literal `'{"a":1}'`."""
    return _PARAMETER_COLON.sub(r"\\:", sql)


def _column(column: Document) -> Document:
    reflected = {key: column[key] for key in ("name", "nullable", "autoincrement", "comment")}
    reflected["default"] = column["default"] and _escape(column["default"])
    reflected["type"] = _column_type(column)
    if column["generated"]:
        reflected["computed"] = {"sqltext": _escape(column["generated"]), "persisted": True}
    if (sequence := column["sequence"]) and sequence["owner"]:
        # The sequence is dropped with its table, so a table that is created from this one must get a new sequence.
        reflected["default"] = None
    if column["identity"]:
        reflected["identity"] = {
            "always": column["identity"].upper() == "ALWAYS",
            "minvalue": sequence["minimum"],
            "maxvalue": sequence["maximum"],
            **{key: sequence[key] for key in ("start", "increment", "cycle", "cache")},
        }
    return reflected


def _column_type(column: Document) -> Any:
    if column["type"].endswith("[]"):
        return postgresql.ARRAY(_column_type(column | {"type": column["type"].removesuffix("[]")}))
    name, _, rest = column["type"].partition("(")
    sizes = [int(each) for each in re.findall(r"\d+", rest)]
    if name.startswith("INTERVAL "):
        return postgresql.INTERVAL(sizes[0] if sizes else None, name.removeprefix("INTERVAL "))
    if name not in _TYPES:  # It is a composite type, or a view's column of NULLs or of mixed JSON values.
        util.warn(f"column {column['name']!r} has the type {name}, which SQLAlchemy does not know")
        return types.NULLTYPE
    return _TYPES[name](*sizes)


def _foreign_key(key: Document, schema: str | None) -> Document:
    actions = {"ondelete": key["on_delete"].upper(), "onupdate": key["on_update"].upper()}
    options = {
        **{name: action for name, action in actions.items() if action != "NO ACTION"},
        "match": key["match_full"] and "FULL",
        "deferrable": key["deferrable"],
        "initially": key["initially_deferred"] and "DEFERRED",
    }
    return {
        "name": key["name"],
        "constrained_columns": key["columns"],
        "referred_schema": schema,
        "referred_table": key["parent"],
        "referred_columns": key["parent_columns"],
        "options": {name: value for name, value in options.items() if value},
        "comment": key["comment"],
    }


def _index(index: Document) -> Document:
    keys = index["keys"]
    texts = [each["column"] or _escape(each["expression"]) for each in keys]
    where = {"argosy_where": _escape(index["where"])} if index["where"] else {}
    optional = {
        "expressions": texts if any(each["expression"] for each in keys) else None,
        "column_sorting": {text: ("desc",) for text, each in zip(texts, keys, strict=True) if each["descending"]},
    }
    return {
        "name": index["name"],
        "column_names": [each["column"] for each in keys],
        "unique": index["unique"],
        "dialect_options": {"argosy_include": index["include"], **where},
        **{name: value for name, value in optional.items() if value},
    }
