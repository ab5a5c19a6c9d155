"""The statements of dumps that concern things which Argosy does not have, and which cannot affect any row or right."""

import re

_STATISTICS = "VACUUM, ANALYZE with arguments, and SQLite's statistics are skipped. ANALYZE alone covers all tables."
_COMMENTS = "Comments on the database, its schema, extensions and types are skipped."
_SETUP = "The creation of the schema public and of the language plpgsql is skipped."

_NOTICES = {
    r"VACUUM\b(?!\s+ANALYZE\b|.*\bINTO\b)": _STATISTICS,
    r"(?:VACUUM\s+)?ANALYZE\b\s*\S": _STATISTICS,
    r'(?:INSERT\s+INTO|DELETE\s+FROM|CREATE\s+TABLE)\s+"?sqlite_stat[1-4]\b': _STATISTICS,
    r"COMMENT\s+ON\s+(?:DATABASE|SCHEMA|EXTENSION|TYPE|DOMAIN)\b": _COMMENTS,
    r'CREATE\s+SCHEMA\s+(?:IF\s+NOT\s+EXISTS\s+)?"?public"?\s*\Z': _SETUP,
    r'CREATE\s+(?:OR\s+REPLACE\s+)?(?:PROCEDURAL\s+LANGUAGE|EXTENSION(?:\s+IF\s+NOT\s+EXISTS)?)\s+"?plpgsql\b': _SETUP,
}
_SKIPPED = re.compile("|".join(f"({each})" for each in _NOTICES), re.IGNORECASE | re.DOTALL)


def skip_notice(text: str, start: int) -> str:
    """Return the reason to skip the statement whose first word is at `start`, or an empty string if it must run."""
    match = _SKIPPED.match(text, start)
    return list(_NOTICES.values())[match.lastindex - 1] if match and match.lastindex else ""
