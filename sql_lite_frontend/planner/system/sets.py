"""The system functions that return rows."""

from collections.abc import Iterator
from functools import partial

from argosy.sql.base.arrays import Array
from argosy.sql.base.datatypes.pg_types import named_type
from argosy.sql.base.rows import Row, Value
from argosy.sql.base.system.names import KEYWORDS
from argosy.sql.planner.binding.registry import Arguments
from argosy.sql.planner.binding.session import call_system_function
from argosy.sql.planner.binding.site import Site
from argosy.sql.planner.plan import SetCall
from argosy.sql.planner.sets.functions import convert_to_signature, define_set, result_field, set_function

_CATEGORIES = {
    "R": "reserved",
    "T": "reserved (can be function or type name)",
    "C": "unreserved (cannot be function or type name)",
}


def _keywords() -> Iterator[Row]:
    return ((word, category, _CATEGORIES[category]) for word, category in sorted(KEYWORDS.items()))


def _options(options: Array) -> Iterator[Row]:
    for name, separator, value in (each.partition("=") for each in options.items if each is not None):
        yield name, value if separator else None


def _no_rows(_: Value) -> Iterator[Row]:
    return iter(())


def _explode_acl(args: Arguments, site: Site) -> SetCall:
    columns = dict(grantor="oid", grantee="oid", privilege_type="text", is_grantable="bool")
    fields = tuple(result_field(name, named_type(kind)) for name, kind in columns.items())
    arguments = site.environment(session=True), *convert_to_signature(args, ["aclitem[]"], site)[0]
    return SetCall(site.name, arguments, fields, partial(call_system_function, site.name, 1))


FUNCTIONS = (
    define_set("pg_get_keywords", [""], dict(word="text", catcode="char", catdesc="text"), _keywords),
    define_set("pg_options_to_table", ["text[]"], dict(option_name="text", option_value="text"), _options),
    # No table is partitioned.
    define_set("pg_partition_ancestors", ["regclass"], dict(relid="regclass"), _no_rows),
    define_set(
        "pg_partition_tree",
        ["regclass"],
        dict(relid="regclass", parentrelid="regclass", isleaf="bool", level="int4"),
        _no_rows,
    ),
    set_function(_explode_acl, "aclexplode"),
)
