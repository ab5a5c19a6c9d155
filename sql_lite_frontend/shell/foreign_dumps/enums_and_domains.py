"""The enum types and domains that a script defines, which are rewritten where it uses them.

An enum type is stored, under its spelling in Argosy's dialect. A domain column gets the domain's type and constraints.
"""

from dataclasses import replace
from itertools import accumulate

from argosy.node.base.records import Record
from argosy.sql.base.datatypes.builtin.enums import ENUM_SPELLING
from argosy.sql.parser.conversion import SCHEMA_NAMES
from argosy.sql.parser.parser import token_reader
from argosy.sql.parser.utility.table_definition import COLUMN_CONSTRAINT_WORDS
lazy from argosy.sql.parser.tokens import TokenReader
lazy from argosy.sql.statements.sql_text import format_literal

DOMAIN_NOTICE = "Columns of a domain get its type and constraints. The domain itself is not stored."


class Definition(Record):
    """A type and the column clauses that go with it. `clauses` is split at each place for the column's name."""

    base: str
    clauses: tuple[str, ...]


class ScriptTypes:
    """The types that a script has defined so far."""

    def __init__(self) -> None:
        self._types: dict[str, Definition] = {}

    def define(self, text: str) -> str | None:
        """Take a statement that creates or drops a type. Returns the one to run, or None for a domain."""
        reader = token_reader(text)
        if reader.accept("DROP", "TYPE"):
            return f"DROP {ENUM_SPELLING}{text[reader.tokens[1].end + 1 :]}"
        if reader.accept("DROP", "DOMAIN", "IF", "EXISTS"):
            name = reader.table_name().name
            return None if reader.at_end and name not in self._types else text
        if reader.accept("CREATE", "DOMAIN"):
            name = reader.table_name().name
            self._types[name] = self._read_domain(reader)
            return None
        name = reader.table_name().name if reader.accept("CREATE", "TYPE") else ""
        written = reader.text_since(2) if name else ""
        if not name or not reader.accept("AS", "ENUM"):
            return text
        self._types[name] = Definition(f"{ENUM_SPELLING}({format_literal(name)})", ("",))
        return f"CREATE {ENUM_SPELLING} {written}{text[reader.tokens[reader.index - 1].end + 1 :]}"

    def _read_domain(self, reader: TokenReader) -> Definition:
        reader.accept("AS")
        start = reader.index
        parent = self._read_use(reader)
        if parent is None:
            reader.parse("types")
            parent = Definition(reader.text_since(start), ("",))
        clauses = list(parent.clauses)
        while not reader.at_end:
            if reader.accept("CONSTRAINT"):  # Two columns of a table cannot share the name of a constraint.
                reader.name()
            elif reader.accept("VALUE"):
                clauses[-1] += " "
                clauses.append("")
            else:
                is_adjacent = reader.tokens[reader.index - 1].end + 1 == reader.location
                reader.index += 1
                clauses[-1] += " " * (not is_adjacent) + reader.text_since(reader.index - 1)
        return replace(parent, clauses=tuple(self._expand_casts(each) for each in clauses))

    def _expand_casts(self, fragment: str) -> str:
        return self.expand(fragment) if "::" in fragment else fragment

    def _read_use(self, reader: TokenReader) -> Definition | None:
        """Read the name of a defined type, if one is next."""
        length = 3 if reader.peek(1) == "." else 1
        tokens = reader.tokens[reader.index : reader.index + length]
        names = [each.text if each.token_type.name == "IDENTIFIER" else each.text.lower() for each in tokens]
        if len(names) < length or names[-1] not in self._types or (length == 3 and names[0] not in SCHEMA_NAMES):
            return None
        if tokens[-1].token_type.name == "STRING":
            return None
        reader.index += length
        return self._types[names[-1]]

    def expand(self, text: str) -> str:
        """Return the statement with the definitions in place of the types in its casts and new columns."""
        if not self._types:
            return text
        reader, parts, end = token_reader(text), list[str](), 0
        words = [reader.peek(each) for each in range(len(reader.tokens))]
        depths = list(accumulate((each == "(") - (each == ")") for each in words))
        for index in range(1, len(words)):
            reader.index = index
            is_cast = words[index - 1] == "::"
            if (is_cast or _is_column_type(words, depths, index)) and (definition := self._read_use(reader)):
                column = reader.tokens[index - 1]
                clauses = "" if is_cast else text[column.start : column.end + 1].join(definition.clauses)
                if is_cast and definition.base.startswith(ENUM_SPELLING) and _is_literal(reader, index - 2):
                    parts.append(text[end : column.start])  # The dialect has no such cast, and a literal needs none.
                    reader.accept("[", "]")
                else:
                    parts += (text[end : reader.tokens[index].start], definition.base)
                end = reader.tokens[reader.index - 1].end + 1
                # An array takes none of the clauses. The column's own DEFAULT comes later, so it wins.
                if reader.at_end or reader.peek() in (*COLUMN_CONSTRAINT_WORDS, ",", ")"):
                    parts.append(clauses)
        return "".join(parts) + text[end:]


def _is_literal(reader: TokenReader, index: int) -> bool:
    return reader.tokens[index].token_type.name in ("STRING", "NULL")


def _is_column_type(words: list[str], depths: list[int], index: int) -> bool:
    """Return whether the token follows the name of a column that CREATE TABLE or ALTER TABLE defines."""
    if index < 4 or "TABLE" not in words[1:3] or words[index - 1] == "CONSTRAINT":
        return False
    if words[0] == "ALTER":
        return words[index - 1] != "COLUMN" and "ADD" in words[index - 2 - (words[index - 2] == "COLUMN") : index - 1]
    return words[0] == "CREATE" and words[index - 2] in ("(", ",") and depths[index - 1] == 1 and "AS" not in words[:6]
