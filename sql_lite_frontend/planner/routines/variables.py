"""The variables in the statements of a function, which become parameters, and the conversions of assignments."""

from collections.abc import Sequence
from dataclasses import replace
from operator import itemgetter

from argosy.sql.base.datatypes.builtin.records import RECORD
from argosy.sql.base.datatypes.definition import Mode
from argosy.sql.base.datatypes.user_types import composite_of, domain_of
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.types import Type, TypeInfo
from argosy.sql.expression.nodes import Constant, Expression, Operation
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import CreateTableAs
from argosy.sql.parser.statement import Statement
from argosy.sql.parser.utility.block_ast import Sql
from argosy.sql.parser.utility.trees import find_nodes, rewrite
from argosy.sql.planner.binding.composites import FIELD_OF, field_at, is_expansion, make_row
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.columns import coerce_to_column
from argosy.sql.planner.domains import within_domains
from argosy.sql.planner.pg_rules.casts import TEXT, coerce, coerce_to_declared
from argosy.sql.storage.catalog import Column

_TAKES_VARIABLES = ast.Query | ast.Write | ast.WithWrites | CreateTableAs | ast.Explain


def _field(value: ast.Expression, name: ast.Expression) -> ast.Call:
    return ast.Call(FIELD_OF, (value, name), dialect=Dialect.POSTGRES)


class _Rewriter:
    """The replacement of the names in one statement. `slots` has the slot of each parameter."""

    def __init__(self, sql: Sql, types: Sequence[TypeInfo], conflict: str) -> None:
        self._names, self._types, self._conflict = sql.names, types, conflict
        kinds = ast.TableName, ast.SystemTable, ast.DerivedTable, ast.TableFunction, ast.JoinedTable
        self._aliases = {getattr(each, "alias", "") for kind in kinds for each in find_nodes(sql.statement, kind)}
        self.slots: list[int] = []

    def _parameter(self, label: str, name: str) -> ast.Parameter | None:
        if (slot := self._names.get((label, name))) is None or not name:
            return None
        if slot not in self.slots:
            self.slots.append(slot)
        return ast.Parameter(self.slots.index(slot))

    def _members(self, name: str) -> list[str] | None:
        """Return the fields of a variable, or None unless it is a row."""
        slot = self._names.get(("", name))
        kind = None if slot is None or self._types[slot].type is not RECORD else composite_of(self._types[slot])
        if kind is None and slot is not None and self._types[slot].type is Type.NULL and name not in self._aliases:
            raise SqlError("55000", f'record "{name}" is not assigned yet')
        return None if kind is None else [each.name for each in kind.members]

    def _column(self, node: ast.Column) -> ast.Column:
        value: ast.Expression | None = self._parameter(node.table, node.name)
        if value is None and node.table and (members := self._members(node.table)) is not None:
            if node.name in members and (row := self._parameter("", node.table)):
                value = _field(row, ast.Constant(node.name, Type.TEXT))
            elif node.table not in self._aliases:
                raise SqlError("42703", f'record "{node.table}" has no field "{node.name}"')
        return node if value is None else ast.Variable(node.table, node.name, -1, node.dialect, value, self._conflict)

    def _expanded(self, cell: ast.Expression) -> list[ast.Expression]:
        """Return the values that a cell of VALUES stands for, which are several for `NEW.*`."""
        row = cell.arguments[0] if is_expansion(cell) else cell
        name = (
            row.table
            if isinstance(row, ast.Star)
            else row.name
            if row is not cell and isinstance(row, ast.Column)
            else ""
        )
        if (members := self._members(name) if name else None) is None:
            return [cell]
        return [ast.Column(name, each, dialect=Dialect.POSTGRES) for each in members]

    def replace(self, node: object) -> object:
        """Return what takes the place of a part of the statement, or None."""
        match node:
            case ast.Column():
                return self._column(node)
            case ast.Parameter(int(position)):
                if (parameter := self._parameter("", f"${position + 1}")) is None:
                    raise SqlError("42P02", f"there is no parameter ${position + 1}")
                return parameter
            case ast.Star(table) if table and table not in self._aliases and self._members(table) is not None:
                return _field(self._column(ast.Column("", table, dialect=Dialect.POSTGRES)), ast.Star(""))
            case ast.WholeRow(ast.Column("", name) | ast.Star(name)) if (
                "",
                name,
            ) in self._names and name not in self._aliases:
                return self._column(ast.Column("", name, dialect=Dialect.POSTGRES))
            case ast.WholeRow(ast.Column()):
                return node
            case ast.Insert(rows=rows):
                cells = tuple(tuple(each for cell in row for each in self._expanded(cell)) for row in rows)
                return None if cells == rows else rewrite(replace(node, rows=cells), self.replace)
            case ast.OnConflict(target) if target:
                return replace(
                    rewrite(replace(node, target=(), predicate=None), self.replace),
                    target=target,
                    predicate=node.predicate,
                )
        return None


def with_parameters(sql: Sql, types: Sequence[TypeInfo], conflict: str) -> tuple[Statement, tuple[int, ...]]:
    """Return a statement with parameters for its variables, and the slot of each. Raises 42P02, 42703 or 55000."""
    if not isinstance(sql.statement, _TAKES_VARIABLES):
        return sql.statement, ()
    rewriter = _Rewriter(sql, types, conflict)
    return rewrite(sql.statement, rewriter.replace), tuple(rewriter.slots)


def assigned(value: Expression, target: TypeInfo, site: Site) -> Expression:
    """Convert a value as PL/pgSQL does: a row field by field, and through text if there is no assignment cast."""
    given, wanted = composite_of(value), composite_of(target)
    if given and wanted and given != wanted and value.type is target.type is RECORD:
        fields = (
            field_at(value, given, at) if at < len(given.members) else Constant(None, Type.NULL)
            for at in range(len(wanted.members))
        )
        types = (TypeInfo(each.type, True, each.declared) for each in wanted.members)
        row = unless_null(value, make_row([assigned(*each, site) for each in zip(fields, types, strict=True)], wanted))
        return within_domains(row, target) if domain_of(target) else row
    if target.type is Type.ANY:
        return coerce_to_column(Column(site.name, Type.ANY, False), value, -1)
    try:
        return coerce_to_declared(value, target, Mode.ASSIGNMENT, site)
    except SqlError as error:
        if error.state not in ("42804", "42846"):
            raise
    text = coerce(value, TEXT, Mode.EXPLICIT, site)
    if value.type is Type.BOOLEAN:  # Its cast to text differs from its output.
        text = Operation("initial", (text,), Type.TEXT, True, itemgetter(0))
    return coerce_to_declared(text, target, Mode.EXPLICIT, site)


def unless_null(value: Expression, row: Expression) -> Expression:
    """Return `row`, or NULL if `value` is."""
    is_null = Operation("is_null", (value,), Type.BOOLEAN, False)
    return Operation("case", (is_null, Constant(None, RECORD), row), RECORD, True, declared=row.declared)
