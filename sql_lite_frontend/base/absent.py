"""The large features of PostgreSQL that Argosy lacks, by their syntax, types and functions."""

import re

from argosy.sql.base.errors import SEPARATOR, SqlError

_RANGE = "(int4|int8|num|date|ts|tstz)(multi)?range"
_SHAPE = "point|lseg|path|box|polygon|line|circle"
# The patterns match the start of a phrase such as `type point`, `function unnest(tsvector)` or `CREATE POLICY`.
_FEATURES = {
    "custom text search configurations": (
        r"\w+ (ON )?(TEXT SEARCH \w+|TS(DICTIONARY|CONFIGURATION|PARSER|TEMPLATE))"
        r"|function ts_(debug|lexize|parse|token_type)$"
    ),
    "text search in JSON": r"function (jsonb?_to_tsvector$|(to_tsvector|ts_headline)\((\w+, )?jsonb?)",
    "built-in triggers for text search": r"function tsvector_update_trigger(_column)?$",
    "utilities for text search": (
        r"function (ts_(delete|filter|rewrite|stat)|array_to_tsvector|querytree|unnest\(tsvector\))$"
    ),
    "obsolete operators": r"operator @@@$",
    "partitioned tables": r"PARTITION (BY|OF)$|ALTER \w+ … (AT|DE)TACH PARTITION",
    "table inheritance": r"INHERITS|ALTER TABLE … \w+ INHERIT",
    "range types": rf"type {_RANGE}|function ({_RANGE}|range_agg|range_merge)$|CREATE TYPE … AS RANGE",
    "geometric types": rf"type ({_SHAPE})|function ({_SHAPE})$",
    "ICU collations": r"COLLATE (\S+-x-icu|unicode)$|(CREATE|ALTER) COLLATION",
    "hstore": r'(type|function) hstore$|extension "hstore"',
    "vector types": r'type (vector|halfvec|sparsevec)$|extension "vector"|an index USING (hnsw|ivfflat)',
    "rules": r"(CREATE|ALTER|DROP|COMMENT ON) (OR REPLACE )?RULE|ALTER TABLE … [A-Z ]+ RULE",
    "row-level security policies": r"(CREATE|ALTER|DROP|COMMENT ON) POLICY|ALTER TABLE … \w+ ROW SECURITY",
}


def absent_feature(phrase: str) -> str:
    """Return the feature that a phrase belongs to, or the empty string."""
    return next((name for name, pattern in _FEATURES.items() if re.match(rf"(?:{pattern})(?!\w)", phrase)), "")


def unsupported(phrase: str, location: int = -1, hint: str = "") -> SqlError:
    """Return the 0A000 error for a piece of syntax, a type or a function. It names the feature that this is part of."""
    feature = absent_feature(phrase)
    reason = f", because Argosy has no {feature}" if feature else ""
    return SqlError("0A000", f"{phrase} is not supported{reason}", location, hint)


def missing_type(name: str, location: int) -> SqlError:
    """Return the error for a type that is neither built in nor defined by a user."""
    if absent_feature(phrase := f"type {name.rpartition(SEPARATOR)[2]}"):
        return unsupported(phrase, location)
    return SqlError("42704", f'type "{name[:63]}" does not exist', location)
