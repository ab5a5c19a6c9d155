"""The SQL text of names, queries and writes.

Argosy accepts PostgreSQL's spelling of upserts, JSON operators, regular expressions, sequences and writes with joins,
so the statement compiler extends SQLAlchemy's compiler for PostgreSQL.
"""

import re
from typing import Any

from sqlalchemy import Column
from sqlalchemy.dialects.postgresql.base import RESERVED_WORDS, PGCompiler, PGIdentifierPreparer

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

    def _on_conflict_target(self, clause: Any, **kw: Any) -> str:
        """Compile the conflict target of PostgreSQL's or SQLite's `insert`."""
        if name := getattr(clause, "constraint_target", None):
            return f"ON CONSTRAINT {self.preparer.truncate_and_render_constraint_name(name)}"
        keys = clause.inferred_target_elements
        if keys is None:
            return ""
        target = self.index_target(clause)
        if clause.inferred_target_whereclause is not None or not all(isinstance(each, str | Column) for each in keys):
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
