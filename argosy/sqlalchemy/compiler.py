"""The SQL text of names, queries and writes.

Argosy accepts PostgreSQL's spelling of upserts, JSON operators, regular expressions, sequences and writes with joins,
so the statement compiler extends SQLAlchemy's compiler for PostgreSQL.
"""

# mypy: allow-untyped-calls

import re
from collections.abc import Iterable
from typing import Any

from sqlalchemy import BindParameter, Column, TypeDecorator, types
from sqlalchemy.dialects.postgresql.base import RESERVED_WORDS, PGCompiler, PGIdentifierPreparer
from sqlalchemy.sql import visitors

from argosy.sql.parser.parser import Argosy

# Quoting a name needlessly is harmless, so this includes every word that the parser knows.
_KEYWORDS = (*Argosy.Tokenizer.KEYWORDS, *Argosy.Parser.NO_PAREN_FUNCTION_PARSERS, "EXCLUDE")


class ArgosyIdentifierPreparer(PGIdentifierPreparer):
    """Quotes keywords, and names that would be folded or split without quotes."""

    reserved_words = RESERVED_WORDS | {word.lower() for phrase in _KEYWORDS for word in phrase.split()}
    legal_characters = re.compile(r"[a-z0-9_]+\Z")


class ArgosyCompiler(PGCompiler):
    """The compiler of queries and writes."""

    # The text of a conflict target that may contain literals. They can differ between uses of a cached statement.
    literal_conflict_target = ""

    # The keys of the parameters whose values are written into the statement at each execution.
    _literal_keys: frozenset[str] = frozenset()

    def get_select_precolumns(self, select: Any, **kw: Any) -> Any:
        """Choose the parameters of a SELECT that become literals. SQLAlchemy calls this before it compiles the columns.

        An expression in GROUP BY, or in the ORDER BY of a SELECT DISTINCT, must equal one in the select list. With a
        `?` in each, the planner cannot know that they are equal.
        """
        repeated = (*select._group_by_clauses, *(select._order_by_clauses if select._distinct else ()))
        if not self.for_executemany and _parameters(repeated):
            others = (*select._raw_columns, *select._having_criteria, *select._order_by_clauses, *select._distinct_on)
            self._literal_keys |= {each.key for each in _parameters((*repeated, *others)) if self._can_inline(each)}
        return super().get_select_precolumns(select, **kw)

    def _can_inline(self, parameter: BindParameter[Any]) -> bool:
        kind = parameter.type
        if parameter.key in self.binds or (isinstance(kind, TypeDecorator) and not isinstance(kind, types.Interval)):
            return False  # An enclosing query has written it as `?`, or its literal may skip a conversion.
        return kind.dialect_impl(self.dialect).literal_processor(self.dialect) is not None

    def visit_bindparam(self, bindparam: Any, *args: Any, **kw: Any) -> Any:
        """Compile a parameter, as a literal if `get_select_precolumns` has chosen it."""
        if bindparam.key in self._literal_keys and not kw.get("literal_binds"):
            kw["literal_execute"] = True
        return super().visit_bindparam(bindparam, *args, **kw)

    def render_literal_value(self, value: Any, type_: Any) -> str:
        """Return a literal. A negative number is in parentheses, since after a minus it would start a comment."""
        text: str = super().render_literal_value(value, type_)
        return f"({text})" if text.startswith("-") else text

    def _on_conflict_target(self, clause: Any, **kw: Any) -> str:
        """Compile the conflict target of PostgreSQL's or SQLite's `insert`."""
        if name := getattr(clause, "constraint_target", None):
            return f"ON CONSTRAINT {self.preparer.truncate_and_render_constraint_name(name)}"
        keys = clause.inferred_target_elements
        if keys is None:
            return ""
        target = self.index_target(clause)
        if clause.inferred_target_whereclause is not None or not all(isinstance(each, (str, Column)) for each in keys):
            self.literal_conflict_target = target
        return target

    def index_target(self, clause: Any) -> str:
        """Return the keys and the condition of a conflict target. Only with literals can they match an index."""
        options: dict[str, Any] = {"include_table": False, "use_schema": False, "literal_binds": True}
        keys = ", ".join(
            self.preparer.quote(each) if isinstance(each, str) else self.process(each, **options)
            for each in clause.inferred_target_elements
        )
        condition = clause.inferred_target_whereclause
        return f"({keys})" if condition is None else f"({keys}) WHERE {self.process(condition, **options)}"


def _parameters(clauses: Iterable[Any]) -> list[BindParameter[Any]]:
    """Return the parameters inside the clauses. One that is a whole clause is left out: GROUP BY 1 names a column."""
    return [
        each
        for clause in clauses
        for each in visitors.iterate(clause)
        if isinstance(each, BindParameter) and each is not clause
    ]
