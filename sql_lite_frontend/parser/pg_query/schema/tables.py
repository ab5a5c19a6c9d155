"""Translation of CREATE TABLE, and of the column and constraint definitions that ALTER TABLE shares with it."""

from dataclasses import replace

from argosy.sql.base.datatypes.builtin.integers import INT4, SMALLINT
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.nodes import Node, strings, unsupported
from argosy.sql.parser.pg_query.schema import source
from argosy.sql.parser.pg_query.schema.indexes import exclusion
from argosy.sql.parser.pg_query.schema.names import columns, relation
from argosy.sql.parser.pg_query.schema.parameters import bucket_count
from argosy.sql.parser.pg_query.schema.sequences import sequence_options
from argosy.sql.parser.pg_query.schema.tokens import Tokens, after, enclosed, items, starting_at, tokens_of, until
from argosy.sql.parser.pg_query.translator import Translator
from argosy.sql.parser.query.lowering import check_collation
from argosy.sql.parser.schema import changes
from argosy.sql.parser.statement import Tagged

Columns = tuple[ast.Column, ...]
# Maps each serial type to the declared type of its column.
SERIAL_TYPES = {
    **dict.fromkeys(("smallserial", "serial2"), SMALLINT),
    **dict.fromkeys(("serial", "serial4"), INT4),
    **dict.fromkeys(("bigserial", "serial8"), None),
}
ACTIONS = {"a": "no action", "r": "restrict", "c": "cascade", "n": "set null", "d": "set default"}
IDENTITY_KINDS = {"a": "always", "d": "by default"}
ON_COMMIT = {
    "ONCOMMIT_NOOP": "",
    "ONCOMMIT_DROP": "drop",
    "ONCOMMIT_DELETE_ROWS": "delete rows",
    "ONCOMMIT_PRESERVE_ROWS": "preserve rows",
}
REFUSED_CLAUSES = {
    "partbound": "PARTITION OF",
    "partspec": "PARTITION BY",
    "inhRelations": "INHERITS",
    "ofTypename": "CREATE TABLE OF",
}
# In a column definition, the parser returns these clauses as constraints that follow the one that they describe.
TIMING_FIELDS: dict[str, Node] = {
    "CONSTR_ATTR_DEFERRABLE": {"deferrable": True},
    "CONSTR_ATTR_NOT_DEFERRABLE": {"deferrable": False},
    "CONSTR_ATTR_DEFERRED": {"initdeferred": True},
    "CONSTR_ATTR_IMMEDIATE": {"initdeferred": False},
}
# The options of LIKE in the order of their bits. The later ones concern statistics and storage.
LIKE_OPTIONS = ("comments", "compression", "constraints", "defaults", "generated", "identity", "indexes")
TABLE_CONSTRAINTS = ("CONSTR_PRIMARY", "CONSTR_UNIQUE", "CONSTR_CHECK", "CONSTR_FOREIGN", "CONSTR_EXCLUSION")


def create_table(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE TABLE with a column list."""
    table = relation(translator, node["relation"])
    for field, feature in REFUSED_CLAUSES.items():
        if field in node:
            raise unsupported(feature, table.location)
    _check_storage(node, table.location)
    elements, likes = TableElements(translator), []
    elements.bucket_count = bucket_count(node, table.location)
    lists = items(after(tokens_of(translator.text, table.location), "(")) if "tableElts" in node else []
    for element, tokens in zip(node.get("tableElts", []), lists, strict=True):
        if (like := element.get("TableLikeClause")) is None:
            elements.add(element, tokens)
        else:
            options = frozenset(name for bit, name in enumerate(LIKE_OPTIONS) if like.get("options", 0) >> bit & 1)
            likes.append(changes.Like(relation(translator, like["relation"]), len(elements.columns), options))
    definition = replace(
        elements.definition(table), if_not_exists="if_not_exists" in node, on_commit=ON_COMMIT[node["oncommit"]]
    )
    return changes.CreateTableLike(definition, tuple(likes)) if likes else definition, "CREATE TABLE"


def select_into(translator: Translator, node: Node) -> Tagged:
    """Translate SELECT ... INTO, which is another spelling of CREATE TABLE ... AS."""
    query = {"SelectStmt": {name: value for name, value in node.items() if name != "intoClause"}}
    return create_table_as(translator, {"into": node["intoClause"], "objtype": "OBJECT_TABLE", "query": query})


def create_table_as(translator: Translator, node: Node) -> Tagged:
    """Translate CREATE TABLE ... AS. The session completes its tag with the number of rows."""
    into = node["into"]
    table = relation(translator, into["rel"])
    if node["objtype"] != "OBJECT_TABLE":
        raise unsupported("CREATE MATERIALIZED VIEW", table.location, "use CREATE TABLE … AS or CREATE VIEW")
    if "SelectStmt" not in node["query"]:
        raise unsupported("CREATE TABLE … AS EXECUTE", table.location)
    _check_storage(into, table.location)
    names, query = columns(into.get("colNames", []), table.location), translator.query(node["query"])
    flags = node.get("if_not_exists", False), "skipData" not in into
    statement = changes.CreateTableAs(
        table, names, query, *flags, ON_COMMIT[into["onCommit"]], bucket_count(into, table.location)
    )
    return statement, "CREATE TABLE AS"


def _check_storage(node: Node, location: int) -> None:
    """Accept the options for the physical layout, such as fillfactor and TABLESPACE, which have no effect."""
    if node.get("accessMethod", "heap") != "heap":
        raise SqlError("42704", f'access method "{node["accessMethod"]}" does not exist', location)


def typed_column(translator: Translator, name: str, node: Node) -> ast.ColumnDef:
    """Return a column with the type that a definition gives it."""
    location = translator.location(node)
    collation = strings(node["collClause"]["collname"])[-1] if "collClause" in node else ""
    if collation:
        check_collation(collation, translator.location(node["collClause"]))
    kind, _, declared = translator.column_type(node["typeName"])
    return ast.ColumnDef(name, kind, False, None, location, declared, collation=collation)


class TableElements:
    """A collector of column and constraint definitions. The constraints of a column become those of the table."""

    def __init__(self, translator: Translator) -> None:
        self._translator = translator
        self.columns: list[ast.ColumnDef] = []
        self._key: Columns = ()
        self._key_name = ""
        self.bucket_count = 0
        self._indexes: list[ast.IndexDef] = []
        self._checks: list[ast.CheckDef] = []
        self._references: list[ast.ForeignKeyDef] = []

    def definition(self, table: ast.TableName) -> ast.CreateTable:
        """Return all that has been added. A UNIQUE constraint that repeats a key is left out, as in PostgreSQL."""
        keys, indexes = [[each.name for each in self._key]], []
        for index in self._indexes:
            names = [each.name for each in index.columns]
            if index.name or index.nulls_not_distinct or index.deferral or not names or names not in keys:
                keys += [] if index.deferral else [names]
                indexes.append(index)
        constraints = tuple(indexes), tuple(self._checks), tuple(self._references)
        return ast.CreateTable(
            table, tuple(self.columns), self._key, False, *constraints, self._key_name, bucket_count=self.bucket_count
        )

    def add(self, element: Node, tokens: Tokens) -> None:
        """Add a column or a table constraint, given with its tokens."""
        if "ColumnDef" in element:
            self._add_column(element["ColumnDef"], tokens)
        else:
            self._add_constraint(element["Constraint"], (), tokens)

    def _add_constraint(self, node: Node, own_columns: Columns, tokens: Tokens) -> None:
        name, location = node.get("conname", ""), self._translator.location(node)
        match node["contype"]:
            case "CONSTR_CHECK":
                inside = enclosed(starting_at(tokens, location))
                check = source.stored_expression(self._translator, node["raw_expr"], inside, "a check constraint", True)
                self._checks.append(ast.CheckDef(name, check.node, check.text, location))
            case "CONSTR_FOREIGN":
                self._references.append(self._reference(node, own_columns, location))
            case "CONSTR_UNIQUE":
                key, deferral = _key_columns(node, own_columns, location), _deferral(node, location)
                index = ast.IndexDef(name, key, True, location, "nulls_not_distinct" in node, deferral)
                self._indexes.append(replace(index, bucket_count=bucket_count(node, location)))
            case "CONSTR_PRIMARY":
                if self._key:
                    raise SqlError("42P16", "multiple primary keys for a table are not allowed", location)
                require_immediate(node, location)
                self._key_name, self._key = name, _key_columns(node, own_columns, location)
                self.bucket_count = bucket_count(node, location) or self.bucket_count
            case _:
                self._indexes.append(exclusion(self._translator, node, tokens, _deferral(node, location)))

    def _reference(self, node: Node, own_columns: Columns, location: int) -> ast.ForeignKeyDef:
        if "fk_del_set_cols" in node:
            raise unsupported("a column list in ON DELETE", location)
        deferral = _deferral(node, location)
        return ast.ForeignKeyDef(
            node.get("conname", ""),
            own_columns or columns(node["fk_attrs"], location),
            relation(self._translator, node["pktable"]),
            columns(node.get("pk_attrs", []), location),
            ACTIONS[node["fk_del_action"]],
            ACTIONS[node["fk_upd_action"]],
            node["fk_matchtype"] == "f",
            bool(deferral),
            deferral == "deferred",
        )

    def _add_column(self, node: Node, tokens: Tokens) -> None:
        translator, name, type_name = self._translator, node["colname"], node["typeName"]
        location, constraints = translator.location(node), _with_timing(translator, node.get("constraints", []))
        serial = ".".join(strings(type_name["names"])).removeprefix("pg_catalog.")
        if serial in SERIAL_TYPES and "arrayBounds" not in type_name:
            column = ast.ColumnDef(name, Type.INTEGER, True, None, location=location, declared=SERIAL_TYPES[serial])
            column = replace(column, generation="serial")
        else:
            column = typed_column(translator, name, node)
        kinds = [each["contype"] for each in constraints]
        if "CONSTR_NULL" in kinds and (column.not_null or {"CONSTR_NOTNULL", "CONSTR_IDENTITY"} & set(kinds)):
            raise SqlError("42601", f'conflicting NULL/NOT NULL declarations for column "{name}"', location)
        clauses = [*constraints, *([node["collClause"]] if "collClause" in node else [])]
        for each in constraints:
            own = until(starting_at(tokens, translator.location(each)), map(translator.location, clauses))
            if each["contype"] in TABLE_CONSTRAINTS:
                self._add_constraint(each, (ast.Column("", name, location),), own)
            elif each["contype"] in ("CONSTR_NULL", "CONSTR_NOTNULL"):
                column = replace(column, not_null=each["contype"] == "CONSTR_NOTNULL")
            else:
                column = self._with_value(column, each, own)
        self.columns.append(column)

    def _with_value(self, column: ast.ColumnDef, node: Node, tokens: Tokens) -> ast.ColumnDef:
        """Return the column with a default, an identity or an expression."""
        translator = self._translator
        if column.generation or column.default_text:
            message = f'column "{column.name}" has more than one default, identity or generation expression'
            raise SqlError("42601", message, tokens[0].start)
        if node["contype"] == "CONSTR_IDENTITY":
            options = sequence_options(translator, node.get("options", []))
            return replace(column, generation=IDENTITY_KINDS[node["generated_when"]], sequence_options=options)
        if node["contype"] == "CONSTR_DEFAULT":
            value = source.stored_expression(translator, node["raw_expr"], after(tokens, "default"), "a default")
            return replace(column, default=value.node, default_text=value.text)
        inside = enclosed(tokens)
        value = source.stored_expression(translator, node["raw_expr"], inside, "a generated column", True)
        return replace(column, generation="expression", generated=value.node, generated_text=value.text)


def _with_timing(translator: Translator, nodes: list[Node]) -> list[Node]:
    """Return the constraints of a column, with DEFERRABLE and INITIALLY as fields of the one that they follow."""
    constraints: list[Node] = []
    for each in (node["Constraint"] for node in nodes):
        if each["contype"] not in TIMING_FIELDS:
            constraints.append(each)
        elif constraints and constraints[-1]["contype"] in ("CONSTR_PRIMARY", "CONSTR_UNIQUE", "CONSTR_FOREIGN"):
            constraints[-1] = constraints[-1] | TIMING_FIELDS[each["contype"]]
        else:
            raise SqlError("42601", "misplaced DEFERRABLE or INITIALLY clause", translator.location(each))
    return constraints


def _key_columns(node: Node, own_columns: Columns, location: int) -> Columns:
    """Return the columns of a PRIMARY KEY or UNIQUE constraint. Its INCLUDE list cannot change a result."""
    if "indexname" in node:
        raise unsupported("USING INDEX in CREATE TABLE", location)
    return own_columns or columns(node["keys"], location)


def _deferral(node: Node, location: int) -> str:
    """Return `deferred` or `immediate` for a deferrable constraint, and otherwise the empty string. Raises 42601."""
    if node.get("initdeferred") and not node.get("deferrable", True):
        raise SqlError("42601", "constraint declared INITIALLY DEFERRED must be DEFERRABLE", location)
    return "deferred" if node.get("initdeferred") else "immediate" if node.get("deferrable") else ""


def require_immediate(node: Node, location: int) -> None:
    """Raise 0A000 if a key is deferrable, although its index has no room for two rows with the same value."""
    if _deferral(node, location):
        raise unsupported("a deferrable PRIMARY KEY or USING INDEX constraint", location, "leave out DEFERRABLE")
