"""The translation of SELECT, VALUES, set operations and WITH."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from itertools import combinations, islice, product
from typing import NamedTuple

from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import RESULT_COLUMNS_MAX
from argosy.sql.base.types import Type
from argosy.sql.parser import ast
from argosy.sql.parser.pg_query.expression.function_calls import sort_keys, window
from argosy.sql.parser.pg_query.from_clause import from_clause
from argosy.sql.parser.pg_query.nodes import POSTGRES, Node, strings, unsupported, unwrap
from argosy.sql.parser.pg_query.output_names import output_name
from argosy.sql.parser.query.budget import QueryBudget
from argosy.sql.parser.query.lowering import with_locks
lazy from argosy.sql.parser.pg_query.translator import Translator

TRAILING_FIELDS = ("sortClause", "limitCount", "limitOffset")
_LOCK_MODES = {
    "LCS_FORKEYSHARE": "key share", "LCS_FORSHARE": "share", "LCS_FORNOKEYUPDATE": "no key update",
    "LCS_FORUPDATE": "update",
}  # fmt: skip
_LOCK_POLICIES = {"LockWaitBlock": "wait", "LockWaitSkip": "skip", "LockWaitError": "nowait"}
_COMMON_FIELDS = ("op", "limitOption", "withClause", "lockingClause", *TRAILING_FIELDS)
_SELECT_FIELDS = (
    "targetList", "fromClause", "whereClause", *_COMMON_FIELDS, "groupClause", "groupDistinct", "havingClause",
    "distinctClause", "windowClause",
)  # fmt: skip
QUERY_FIELDS = (*_SELECT_FIELDS, "valuesLists", "larg", "rarg", "all")

Trailing = tuple[tuple[ast.OrderByItem, ...], ast.Expression | None, ast.Expression | None]

GROUPING_SETS_MAX = 64  # Each set reads the input again.

GroupingSets = list[tuple[int, ...]]


class MainStatement(NamedTuple):
    """The statement whose WITH clause may have writes. `add_write` takes one and returns the query for its rows."""

    fields: Node
    add_write: Callable[[str, Node], ast.Query]


class QueryTranslator(QueryBudget):
    """The translator for the queries of one statement."""

    def __init__(self, translator: "Translator") -> None:
        super().__init__(translator)
        self._translator = translator
        self.main: MainStatement | None = None

    def query(self, fields: Node) -> ast.Query:
        """Translate the fields of a SelectStmt."""
        self._count_queries(1, 1, -1)
        self._depth += 1
        if "withClause" in fields:
            with self.cte_scope(fields):
                query = self._body(fields)
        else:
            query = self._body(fields)
        self._depth -= 1
        return query

    def subquery(self, node: Node) -> ast.Query:
        """Translate a query that can refer to the columns of the one around it."""
        self._level += 1
        query = self._translator.query(node)
        self._level -= 1
        return query

    def named_item(self, table: ast.TableName) -> ast.FromItem:
        """Return the table or the WITH query that a name in FROM refers to."""
        return table if table.schema else self._resolve_cte(table)

    def unused_alias(self) -> str:
        """Return an alias for the latest subquery, which no other one has."""
        return f"unnamed_subquery {self._count}"

    @contextmanager
    def cte_scope(self, fields: Node) -> Iterator[None]:
        """Make the names that the WITH clause of a statement defines visible inside the context."""
        translator, outer_ctes, names = self._translator, self._ctes, set[str]()
        clause = fields.get("withClause", {})
        self._ctes = dict(outer_ctes)
        for each in clause.get("ctes", ()):
            cte = each["CommonTableExpr"]
            translator.check_fields(cte, "WITH", "ctename", "aliascolnames", "ctematerialized", "ctequery")
            name, location = cte["ctename"], translator.location(cte)
            if name in names:
                raise SqlError("42712", f'WITH query name "{name}" specified more than once', location)
            names.add(name)
            if "SelectStmt" in cte["ctequery"]:
                convert = partial(translator.query, cte["ctequery"])
            elif self.main is not None and fields is self.main.fields:
                convert = partial(self.main.add_write, name, cte["ctequery"])
            else:
                raise unsupported("a WITH query that writes anywhere but at the top level of a statement", location)
            columns, materialized = strings(cte.get("aliascolnames")), cte["ctematerialized"] == "CTEMaterializeAlways"
            self._define_cte(name, columns, convert, "recursive" in clause, materialized, location)
        yield
        self._ctes = outer_ctes

    def _body(self, fields: Node) -> ast.Query:
        if "larg" in fields:
            return self._set_operation(fields)
        if "valuesLists" not in fields:
            return self._select(fields)
        self._translator.check_fields(fields, "VALUES", "valuesLists", *_COMMON_FIELDS)
        rows = tuple(self._translator.expressions(each["List"]["items"]) for each in fields["valuesLists"])
        return ast.Values(rows, *self._trailing_clauses(fields), rows[0][0].location, POSTGRES)

    def _set_operation(self, fields: Node) -> ast.SetOperation:
        """Flatten the nested tree for `a UNION b UNION c` into one node with three operands."""
        operator, keeps_all = fields["op"].removeprefix("SETOP_"), "all" in fields
        self._translator.check_fields(fields, operator, "larg", "rarg", "all", *_COMMON_FIELDS)
        parts, left = [fields["rarg"]], fields["larg"]
        plain_fields = {"op", "larg", "rarg", "limitOption", *(("all",) if keeps_all else ())}
        while left["op"] == fields["op"] and left.keys() == plain_fields:
            parts.append(left["rarg"])
            left = left["larg"]
        operands = tuple(self.query(each) for each in (left, *reversed(parts)))
        if locks := _locks(fields):
            operands = tuple(with_locks(each, locks) for each in operands)
        return ast.SetOperation(operator.lower(), keeps_all, operands, *self._trailing_clauses(fields), -1, POSTGRES)

    def _trailing_clauses(self, fields: Node) -> Trailing:
        if fields["limitOption"] == "LIMIT_OPTION_DEFAULT" and "sortClause" not in fields:
            return (), None, None
        if fields["limitOption"] == "LIMIT_OPTION_WITH_TIES":
            hint = "filter on rank() OVER (ORDER BY …) in a subquery"
            raise unsupported("FETCH FIRST WITH TIES", self._translator.location(fields["limitCount"]), hint)
        order = sort_keys(self._translator, fields.get("sortClause"))
        _check_keys([each.expression for each in order], "ORDER BY")
        return order, self._row_count(fields.get("limitCount")), self._row_count(fields.get("limitOffset"))

    def _row_count(self, node: Node | None) -> ast.Expression | None:
        """Translate the count of LIMIT or OFFSET. The grammar turns ALL into NULL."""
        return None if node is None or "isnull" in node.get("A_Const", ()) else self._translator.expression(node)

    def _select(self, fields: Node) -> ast.Select:
        translator = self._translator
        translator.check_fields(fields, "SELECT", *_SELECT_FIELDS)
        source, joins = from_clause(translator, fields.get("fromClause", ()))
        outputs = self.select_list(fields.get("targetList", ()))
        where, having = translator.optional(fields.get("whereClause")), translator.optional(fields.get("havingClause"))
        group, sets = _group_by(translator, fields["groupClause"]) if "groupClause" in fields else ((), ())
        if len(sets) > 1 and "groupDistinct" in fields:
            raise unsupported("GROUP BY DISTINCT with several grouping sets")
        _check_keys(group, "GROUP BY")
        is_distinct = fields.get("distinctClause") == [{}]
        distinct_on = () if is_distinct else translator.expressions(fields.get("distinctClause"))
        _check_keys(distinct_on, "DISTINCT ON")
        definitions = (each["WindowDef"] for each in fields.get("windowClause", ()))
        windows = tuple((each["name"], window(translator, each)) for each in definitions)
        trailing = self._trailing_clauses(fields)
        return ast.Select(
            outputs,
            source,
            joins,
            where,
            group,
            having,
            *trailing,
            is_distinct,
            distinct_on,
            windows,
            POSTGRES,
            sets,
            _locks(fields),
        )

    def select_list(self, nodes: list[Node]) -> tuple[ast.SelectItem, ...]:
        """Translate a select list or a RETURNING list. Every item gets its name, which ORDER BY can then use."""
        if len(nodes) > RESULT_COLUMNS_MAX:
            location = self._translator.location(nodes[RESULT_COLUMNS_MAX])
            raise SqlError("54000", f"result has more than {RESULT_COLUMNS_MAX} columns", location)
        targets = [each["ResTarget"] for each in nodes]
        return tuple([ast.SelectItem(self._translator.expression(each["val"]), output_name(each)) for each in targets])


def _locks(fields: Node) -> tuple[ast.LockClause, ...]:
    return tuple(
        ast.LockClause(
            _LOCK_MODES[each["strength"]],
            tuple(table["RangeVar"]["relname"] for table in each.get("lockedRels", ())),
            _LOCK_POLICIES[each["waitPolicy"]],
        )
        for each in (node["LockingClause"] for node in fields.get("lockingClause", ()))
    )


def _check_keys(keys: Sequence[ast.Expression], clause: str) -> None:
    """Raise 42601 if a key is a constant that cannot be the number of a column."""
    for each in keys:
        if type(each) is ast.Constant and each.type is not Type.INTEGER:
            raise SqlError("42601", f"non-integer constant in {clause}", each.location)


def _group_by(
    translator: "Translator", nodes: list[Node]
) -> tuple[tuple[ast.Expression, ...], tuple[tuple[int, ...], ...]]:
    """Return the keys and, unless they form one plain list, the positions of the keys in each set. Raises 54001.

    GROUPING SETS, ROLLUP and CUBE are expanded to a list of sets.
    """
    keys: list[ast.Expression] = []

    def expand(node: Node) -> GroupingSets:
        kind, fields = unwrap(node)
        if kind == "RowExpr" and fields["row_format"] == "COERCE_IMPLICIT_CAST":
            return _combined_sets(map(expand, fields["args"]))
        if kind != "GroupingSet":
            keys.append(translator.expression(node))
            return [(len(keys) - 1,)]
        items = [each for part in fields.get("content", ()) for each in expand(part)]
        if fields["kind"] == "GROUPING_SET_SETS":
            return _limited_sets(items)
        sizes = range(len(items), -1, -1)
        if fields["kind"] == "GROUPING_SET_CUBE":
            return _limited_sets(sum(each, ()) for size in sizes for each in combinations(items, size))
        return _limited_sets(sum(items[:size], ()) for size in sizes)

    sets = _combined_sets(map(expand, nodes))
    return tuple(keys), () if len(sets) == 1 and keys else tuple(sets)


def _combined_sets(parts: Iterable[GroupingSets]) -> GroupingSets:
    """Return each union of one set from every part."""
    return _limited_sets(tuple(key for each in choice for key in each) for choice in product(*parts))


def _limited_sets(sets: Iterable[tuple[int, ...]]) -> GroupingSets:
    result = list(islice(sets, GROUPING_SETS_MAX + 1))
    if len(result) > GROUPING_SETS_MAX:
        raise SqlError("54001", f"GROUP BY has more than {GROUPING_SETS_MAX} grouping sets")
    return result
