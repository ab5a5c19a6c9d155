"""The system functions that return rows."""

from collections.abc import Iterator
from typing import Any

from argosy.sql.base.arrays import Array
from argosy.sql.base.system.names import KEYWORDS
from argosy.sql.planner.sets.functions import define_set

_CATEGORIES = {
    "R": "reserved",
    "T": "reserved (can be function or type name)",
    "C": "unreserved (cannot be function or type name)",
}


def _keywords() -> Iterator[tuple[Any, ...]]:
    return ((word, category, _CATEGORIES[category]) for word, category in sorted(KEYWORDS.items()))


def _options(options: Array) -> Iterator[tuple[Any, ...]]:
    for name, separator, value in (each.partition("=") for each in options.items if each is not None):
        yield name, value if separator else None


def _no_rows(_: Any) -> Iterator[tuple[Any, ...]]:
    return iter(())


define_set("pg_get_keywords", [""], dict(word="text", catcode="char", catdesc="text"), _keywords)
define_set("pg_options_to_table", ["text[]"], dict(option_name="text", option_value="text"), _options)
# No table is partitioned, and no object has an access control list.
define_set("pg_partition_ancestors", ["regclass"], dict(relid="regclass"), _no_rows)
define_set(
    "pg_partition_tree",
    ["regclass"],
    dict(relid="regclass", parentrelid="regclass", isleaf="bool", level="int4"),
    _no_rows,
)
define_set(
    "aclexplode",
    ["aclitem[]"],
    dict(grantor="oid", grantee="oid", privilege_type="text", is_grantable="bool"),
    _no_rows,
)
