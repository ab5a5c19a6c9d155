"""Replacing names in stored SQL text of either dialect. Everything else in the text stays as it was written."""

from collections.abc import Iterable, Mapping

from argosy.sql.base.lexical import quote_identifier, quote_text, quote_unless_plain
from argosy.sql.base.system.qualified import bare_name
from argosy.sql.parser import ast
from argosy.sql.parser.parser import tokenize
from argosy.sql.parser.pg_query.schema.tokens import Token, tokens_of
from argosy.sql.parser.stored import embed_postgres, postgres_source
from argosy.sql.parser.utility.trees import find_nodes
from argosy.sql.planner.stored.defaults import nextval_sequence
from argosy.sql.planner.stored.expressions import EXPRESSION_PREFIX, parse_stored_expression
from argosy.sql.planner.stored.views import parse_view_query, relation_literals

Edit = tuple[int, int, str]  # the start and the end of a part of the text, and its replacement


def _tokens(text: str) -> list[Token]:
    """Return the tokens of a stored text. Like the locations in its AST, they refer to any PostgreSQL text inside."""
    if (source := postgres_source(text)) is not None:
        return tokens_of(source)
    return [Token(each.start, each.end + 1, text[each.start : each.end + 1].lower(), 0) for each in tokenize(text)]


def _dotted_name(tokens: list[Token], location: int) -> range:
    """Return the indexes of the tokens of the name at `location`, such as `t.a`, without those of its dots."""
    first = last = next(index for index, each in enumerate(tokens) if each.end > location)
    while first >= 2 and tokens[first - 1].word == ".":
        first -= 2
    while last + 2 < len(tokens) and tokens[last + 1].word == ".":
        last += 2
    return range(first, last + 1, 2)


def _apply(text: str, edits: Iterable[Edit]) -> str:
    source = postgres_source(text)
    edited = text if source is None else source
    for start, end, replacement in sorted(set(edits), reverse=True):
        edited = edited[:start] + replacement + edited[end:]
    return edited if source is None else embed_postgres(edited, text.startswith("("))


def _columns(text: str) -> list[tuple[ast.Column, int]]:
    """Return the column references of a stored expression, with their offsets among its tokens."""
    prefix = len(EXPRESSION_PREFIX) if postgres_source(text) is None else 0
    return [(each, each.location - prefix) for each in find_nodes(parse_stored_expression(text), ast.Column)]


def column_names(text: str) -> set[str]:
    """Return the names of the columns that a stored expression uses."""
    return {each.name for each, _ in _columns(text)} if text else set()


def rename_at(text: str, locations: Iterable[int], name: str) -> str:
    """Replace the last part of the names at `locations`."""
    return replace_names(text, dict.fromkeys(locations, name))


def replace_names(text: str, names: Mapping[int, str]) -> str:
    """Replace the last part of the name at each location."""
    tokens = _tokens(text)
    last_tokens = ((tokens[_dotted_name(tokens, location)[-1]], name) for location, name in names.items())
    return _apply(text, ((each.start, each.end, quote_identifier(name)) for each, name in last_tokens))


def replace_whole_names(text: str, replacements: Mapping[int, str]) -> str:
    """Replace the name, with its schema, or the literal at each location with SQL text."""
    tokens = _tokens(text)
    parts = ((_dotted_name(tokens, location), each) for location, each in replacements.items())
    return _apply(text, ((tokens[part[0]].start, _end_of(tokens, part[-1]), each) for part, each in parts))


def _end_of(tokens: list[Token], index: int) -> int:
    """Return the end of a name or a literal. A literal has several tokens if it is continued, or starts with `U&`."""
    words = [each.word for each in tokens[index:]] + ["", ""]
    last = 2 if words[:2] == ["u", "&"] and words[2].startswith("'") else 0
    while words[last].endswith("'") and words[last + 1].startswith("'"):
        last += 1
    return tokens[index + last + (2 if last and words[last + 1] == "uescape" else 0)].end


def rename_column(text: str, old: str, new: str) -> str:
    """Rename a column in a stored expression, which may be empty."""
    return text and rename_at(text, [offset for each, offset in _columns(text) if each.name == old], new)


def sequence_names(text: str) -> list[str]:
    """Return the names of the sequences from which a stored expression, which may be empty, draws."""
    calls = find_nodes(parse_stored_expression(text), ast.Call) if text else []
    return list(filter(None, map(nextval_sequence, calls)))


def rename_sequence(text: str, old: str, new: str) -> str:
    """Make a stored expression, which may be empty, draw from another sequence."""
    calls = find_nodes(parse_stored_expression(text), ast.Call) if text else []
    literals = find_nodes(tuple(each for each in calls if nextval_sequence(each) == old), ast.Constant)
    return _replace_literals(text, [each.location for each in literals], new, is_query=False)


def rename_relation(text: str, old: str, new: str, is_query: bool = False) -> str:
    """Rename a relation in the `relation_literals` of a stored expression or query, which may be empty."""
    literals = relation_literals(text and (parse_view_query(text) if is_query else parse_stored_expression(text)))
    return _replace_literals(text, [location for location, name in literals.items() if name == old], new, is_query)


def _replace_literals(text: str, locations: list[int], name: str, is_query: bool) -> str:
    if not locations:
        return text
    prefix = len(EXPRESSION_PREFIX) if postgres_source(text) is None and not is_query else 0
    return replace_whole_names(text, {each - prefix: quote_text(quote_unless_plain(name)) for each in locations})


def without_qualifiers(text: str) -> str:
    """Remove the table name from the column references of a stored expression."""
    tokens = _tokens(text)
    names = [_dotted_name(tokens, offset) for each, offset in _columns(text) if each.table]
    return _apply(text, ((tokens[each[0]].start, tokens[each[-1]].start, "") for each in names))


def replace_table(text: str, name: str, replacement: str) -> str:
    """Replace each reference to a table in a query. A reference without an alias gets the table's name as one."""
    tokens, edits, bare = _tokens(text), [], bare_name(name)
    for each in find_nodes(parse_view_query(text), ast.TableName):
        if each.name == name:
            parts = _dotted_name(tokens, each.location)
            following = tokens[parts[-1] + 1].word.strip('"`[]') if parts[-1] + 1 < len(tokens) else ""
            alias = "" if each.alias != bare or following in ("as", bare.lower()) else f" AS {quote_identifier(bare)}"
            first = parts[0] - (tokens[parts[0] - 1].word == "only")  # ONLY cannot precede a subquery.
            if (keyword := tokens[first - 1]).word == "table":  # This short form takes no alias.
                edits.append((keyword.start, keyword.end, "SELECT * FROM"))
            edits.append((tokens[first].start, tokens[parts[-1]].end, replacement + alias))
    if postgres_source(text) is None:  # The table may leave its schema, and `table.column` means the same here.
        dots = (at for at in range(1, len(tokens) - 2) if tokens[at].word == tokens[at + 2].word == ".")
        edits += ((tokens[at - 1].start, tokens[at].end, "") for at in dots)
    return _apply(text, edits)
