"""Names of objects as PostgreSQL writes and reads them in text."""

import re

from argosy.sql.base.errors import SEPARATOR, SqlError
from argosy.sql.base.lexical import quote_identifier, quote_unless_plain
from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.pausing import allow_pause

# The keywords that PostgreSQL does not accept as a name everywhere, with the catcode of pg_get_keywords.
_RESERVED = """
all analyse analyze and any array as asc asymmetric both case cast check collate column constraint create
current_catalog current_date current_role current_time current_timestamp current_user default deferrable desc distinct
do else end except false fetch for foreign from grant group having in initially intersect into lateral leading limit
localtime localtimestamp not null offset on only or order placing primary references returning select session_user some
symmetric system_user table then to trailing true union unique user using variadic when where window with
"""
_TYPE_OR_FUNCTION_NAMES = """
authorization binary collation concurrently cross current_schema freeze full ilike inner is isnull join left like
natural notnull outer overlaps right similar tablesample verbose
"""
_COLUMN_NAMES = """
between bigint bit boolean char character coalesce dec decimal exists extract float greatest grouping inout int integer
interval json json_array json_arrayagg json_exists json_object json_objectagg json_query json_scalar json_serialize
json_table json_value least merge_action national nchar none normalize nullif numeric out overlay position precision
real row setof smallint substring time timestamp treat trim values varchar xmlattributes xmlconcat xmlelement xmlexists
xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable
"""
KEYWORDS = {
    word: category
    for category, words in (("R", _RESERVED), ("T", _TYPE_OR_FUNCTION_NAMES), ("C", _COLUMN_NAMES))
    for word in words.split()
}
_PART = r'\s*+("(?>[^"]|"")++"|[^".\s]++)\s*+'
_IDENTIFIER = re.compile(r'\s*+(?:"((?>[^"]|"")++)"|((?![\d$])[\w$\x80-\U0010ffff]++))\s*+(\.?)', re.ASCII)
_QUALIFIED = re.compile(rf"(?:(?:{_PART}\.)?{_PART}\.)?{_PART}")


def quote_name(name: str) -> str:
    """Return a name, which may have a schema, in double quotes if it needs them."""
    return ".".join(
        quote_identifier(each) if each in KEYWORDS else quote_unless_plain(each) for each in name.split(SEPARATOR)
    )


def parse_name(text: str) -> tuple[str, str]:
    """Return the schema, which may be empty, and the name in a text such as `public."Order"`. Raises 42602."""
    match = _QUALIFIED.fullmatch(text)
    if match is None:
        raise SqlError("42602", "invalid name syntax")
    return _unquote(match[2] or ""), _unquote(match[3])


def split_identifier(text: str, is_strict: bool = True) -> list[str]:
    """Return the parts of a qualified name, which may be followed by anything unless `is_strict`. Raises 22023."""
    parts: list[str] = []
    position = 0
    while match := _IDENTIFIER.match(text, position):
        allow_pause()
        quoted, plain, dot = match.groups()
        parts.append(quoted.replace('""', '"') if quoted else plain.encode().lower().decode())
        position = match.end()
        if not dot:
            if position == len(text) or not is_strict:
                return parts
            break
    raise SqlError("22023", f'string is not a valid identifier: "{text[:200]}"')


def _unquote(part: str) -> str:
    name = part[1:-1].replace('""', '"').encode() if part.startswith('"') else part.encode().lower()
    return name[:NAME_BYTES_MAX].decode(errors="ignore")


def split_types(text: str) -> list[str]:
    """Return the types in the text that follows the opening parenthesis of a signature."""
    return [each.strip() for each in re.findall(r"(?>[^,()]|\([^()]*+\))++", text) if each.strip()]
