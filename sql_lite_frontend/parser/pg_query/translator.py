"""The state of one statement's translation, and the entry points for its parts."""

import re
from array import array
from bisect import bisect_left
from collections.abc import Callable, Collection, Iterable, Mapping

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import EXPRESSION_DEPTH_MAX, EXPRESSION_NODES_MAX
from argosy.sql.base.pausing import allow_pause
from argosy.sql.base.system.qualified import SYSTEM_SCHEMAS, stored_name
from argosy.sql.base.system.relations import find_system_relation
from argosy.sql.base.types import TypeInfo
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression import casts, function_calls, operators, sql_json, values
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, Rule, syntax_name, unsupported, unwrap
from argosy.sql.parser.pg_query.queries import QueryTranslator
from argosy.sql.parser.query.budget import ExpressionBudget, expression_too_deep

_EXPRESSION_RULES: dict[str, Rule[ast.Expression]] = {
    **values.RULES,
    **casts.RULES,
    **operators.RULES,
    **function_calls.RULES,
    **sql_json.RULES,
}
_CONTINUATION_BYTE = re.compile(rb"[\x80-\xbf]")


class Translator(ExpressionBudget):
    """A translator for the statement `text`, which begins at byte `start` of the text that was parsed.

    `parameter_count` is the highest n of the `$n` seen so far. All methods raise SqlError with a position in `text`.
    """

    def __init__(self, text: str, start: int = 0, function_schema: str = "") -> None:
        # The limit on tokens bounds what is written out, so this one only has to bound the repetitions.
        super().__init__(EXPRESSION_NODES_MAX + len(text) // 2)
        self.text, self.function_schema = text, function_schema
        self.parameter_count = 0
        self.databases: set[str] = set()
        self.queries = QueryTranslator(self)
        self._start = start
        self._tables: dict[str, set[str]] = {}  # the schemas of the tables without an alias, by their bare name
        self._namesakes: dict[str, set[str]] = {}
        self._qualifiers: dict[tuple[str, str], int] = {}
        # The offsets of the bytes that do not begin a character.
        self._continuations = (
            None if text.isascii() else array("i", map(re.Match.start, _CONTINUATION_BYTE.finditer(text.encode())))
        )

    def location(self, node: Node) -> int:
        """Return the offset in `text` of a node or of its fields, in characters, or -1 if it has none."""
        offset: int | None = node.get("location")
        if offset is None:
            inner = next(iter(node.values())) if len(node) == 1 else None
            offset = inner.get("location", -1) if type(inner) is dict else -1
        if offset < 0:
            return -1
        offset -= self._start
        return offset if self._continuations is None else offset - bisect_left(self._continuations, offset)

    def check_fields(self, fields: Node, context: str, *allowed: str) -> None:
        """Raise 0A000 if a node has a field that is not in `allowed`. `context` names the node in the message."""
        for name in fields:
            if name not in allowed and name != "location":
                raise self._unsupported_field(fields, context, (*allowed, "location"))

    def _unsupported_field(self, fields: Node, context: str, allowed: Collection[str]) -> SqlError:
        name = next(each for each in fields if each not in allowed)
        location = self.location(fields[name]) if isinstance(fields[name], dict) else -1
        return unsupported(f"{syntax_name(name)} in {context}", self.location(fields) if location < 0 else location)

    def apply[T](self, rules: Mapping[str, Rule[T]], node: Node) -> T:
        """Translate a node by the rule for its kind. Raises 0A000 if there is none, or if it lacks a field."""
        allow_pause()
        ((kind, fields),) = node.items()
        rule = rules.get(kind)
        if rule is None:
            raise unsupported(syntax_name(kind), self.location(fields))
        if not rule.fields.issuperset(fields):
            raise self._unsupported_field(
                fields, "a function call" if kind == "FuncCall" else syntax_name(kind), rule[1]
            )
        return rule.translate(self, fields)

    def expression(self, node: Node) -> ast.Expression:
        """Translate an expression."""
        self._depth = depth = self._depth + 1
        if depth > self._max_depth:
            if depth > EXPRESSION_DEPTH_MAX:
                raise expression_too_deep(self.location(node))
            self._max_depth = depth
        self._node_count += 1
        result = self.apply(_EXPRESSION_RULES, node)
        self._depth = depth - 1
        return result

    def expressions(self, nodes: Iterable[Node] | None) -> tuple[ast.Expression, ...]:
        """Translate a list of expressions, which may be absent."""
        return tuple([self.expression(each) for each in nodes or ()])

    def optional(self, node: Node | None) -> ast.Expression | None:
        """Translate an expression that may be absent."""
        return None if node is None else self.expression(node)

    def repeated(self, node: Node, copies: int) -> ast.Expression:
        """Translate an expression that appears `copies` times in the AST, and count every copy."""
        before = self._node_count
        expression = self.expression(node)
        self._count_nodes((self._node_count - before) * (copies - 1))
        return expression

    def query(self, node: Node) -> ast.Query:
        """Translate a SelectStmt."""
        kind, fields = unwrap(node)
        if kind != "SelectStmt":
            raise unsupported(f"{syntax_name(kind)} in place of a query", self.location(fields.get("relation", {})))
        return self.queries.query(fields)

    def table_name(self, range_var: Node) -> ast.TableName:
        """Translate a RangeVar or its fields, which must not name a system table. Raises 42P01 or 42501."""
        table = self.relation_name(range_var)
        if find_system_relation(table.schema, table.name):
            hint = "system tables can only be read, with SELECT"
            raise SqlError("42501", f'permission denied: "{table.name}" is a system catalog', table.location, hint)
        return table

    def relation_name(self, range_var: Node) -> ast.TableName:
        """Translate a RangeVar or its fields. The session checks a database name."""
        fields = range_var.get("RangeVar", range_var)
        name, schema, location = fields["relname"], fields.get("schemaname", ""), self.location(fields)
        if schema in SYSTEM_SCHEMAS and not find_system_relation(schema, name):
            raise SqlError("42P01", f'relation "{schema}.{name}" does not exist', location)
        if "catalogname" in fields:
            self.databases.add(fields["catalogname"])
        alias = fields["alias"]["aliasname"] if "alias" in fields else self._own_alias(schema, name)
        return ast.TableName(
            name if schema in SYSTEM_SCHEMAS else stored_name(schema, name), alias, location, schema, POSTGRES
        )

    def _own_alias(self, schema: str, name: str) -> str:
        self._tables.setdefault(name, set()).add(schema)
        return f"{schema}.{name}" if schema in self._namesakes.get(name, ()) and schema else name

    def qualifier(self, schema: str, table: str, location: int) -> str:
        """Return the alias that `schema.table` stands for in front of a column."""
        self._qualifiers.setdefault((schema, table), location)
        return f"{schema}.{table}" if schema in self._namesakes.get(table, ()) else table

    def whole[T](self, translate: Callable[[], T]) -> T:
        """Run the translation of a whole statement. Raises 42P01 if a column has a schema that its table lacks.

        If columns tell tables of the same name apart by their schemas, a second run gives each an alias of its own.
        """
        result = translate()
        for (schema, table), location in self._qualifiers.items():
            if table in self._tables and not self._tables[table] & {schema, ""}:
                raise SqlError("42P01", f'invalid reference to FROM-clause entry for table "{table}"', location)
        self._namesakes = {
            table: self._tables[table] for _, table in self._qualifiers if len(self._tables.get(table, ())) > 1
        }
        return translate() if self._namesakes else result

    def column_type(self, type_name: Node) -> TypeInfo:
        """Translate a TypeName or its fields."""
        return casts.column_type(self, type_name.get("TypeName", type_name))
