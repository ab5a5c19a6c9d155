"""The pure functions and attributes whose results `functools` keeps, grouped by the work that they serve."""

from functools import cached_property, partial, wraps

from tests.shortcuts.hooks import Hook, Shortcut
from tests.shortcuts.patching import resolve, set_global

STEMMER = "sql.functions.text_search.dictionaries:english_stemmer"
ASSUMPTION = "The function is pure."  # Equal arguments give the same result, and nothing modifies that result.


def _switch(hook: Hook, cached, plain, *arguments, **named):
    return (cached if hook.takes() else plain)(*arguments, **named)


def _audit(hook: Hook, cached, plain, *arguments, **named):
    result = cached(*arguments, **named)
    hook.compare(result, plain(*arguments, **named), (plain, arguments))
    return result


def _install(action, targets: tuple[str, ...], hook: Hook) -> None:
    for target in targets:
        cached = resolve(target)
        if isinstance(cached, cached_property):
            owner, _, name = target.rpartition(".")
            hook.patch.setattr(resolve(owner), name, property(partial(action, hook, cached.__get__, cached.func)))
        else:
            cached.cache_clear()  # Its entries may refer to the hooks of an earlier run.
            set_global(hook.patch, target, wraps(cached)(partial(action, hook, cached, cached.__wrapped__)))


def memoized(name: str, workload: str, text: str) -> Shortcut:
    """Return the entry of the targets in a text."""
    targets = tuple(text.split())
    return Shortcut(
        name, ASSUMPTION, workload, partial(_install, _switch, targets), partial(_install, _audit, targets), targets
    )


def _stem_through(action, hook: Hook, original):
    stem = original()
    return partial(action, hook, stem, stem.__wrapped__)


def _install_stems(action, hook: Hook) -> None:
    set_global(hook.patch, STEMMER, partial(_stem_through, action, hook, resolve(STEMMER)))


SHORTCUTS = (
    Shortcut(
        "stems",
        ASSUMPTION,
        "SELECT to_tsvector('english', c_comment) FROM customer",
        partial(_install_stems, _switch),
        partial(_install_stems, _audit),
        (STEMMER,),
    ),
    memoized(
        "configurations",
        "range-reports",
        """node.raft.membership:encode_configuration node.raft.membership:decode_configuration
        ranges.base.descriptor:replica_descriptors""",
    ),
    memoized("leaf-layouts", "first-reads", "node.storage.state.cold.quick_verify:_uniform_layout"),
    memoized("marker-ids", "long-keys", "node.storage.state.long_keys:_node_id"),
    memoized(
        "table-attributes",
        "new-order",
        """sql.storage.descriptors:Table.prefix sql.storage.descriptors:Table.unique_prefixes
        sql.storage.descriptors:Table.counter_key
        sql.storage.descriptors:Table.row_buckets sql.storage.descriptors:Table.row_keys
        sql.storage.descriptors:Table.visible_columns sql.storage.descriptors:Table.has_hidden_key
        sql.storage.descriptors:Table.primary_index""",
    ),
    memoized(
        "settings",
        "select-only",
        """sql.base.settings:seconds_of sql.base.settings:Settings.read_only sql.base.settings:Settings.isolation
        sql.base.settings:Settings.lock_seconds sql.base.settings:Settings.enforces_foreign_keys
        sql.base.settings:Settings.has_lock_timeout
        sql.base.settings:Settings.zone sql.postgres.settings.descriptions:description_of
        sql.postgres.settings.definitions:zone_of sql.postgres.settings.generation:PostgresSettings.zone
        sql.postgres.settings.generation:PostgresSettings.text_style
        sql.postgres.settings.generation:PostgresSettings.tracking
        sql.postgres.settings.generation:PostgresSettings.reported
        sql.postgres.settings.generation:PostgresSettings.statement_timeout
        sql.postgres.settings.generation:PostgresSettings.has_idle_timeout""",
    ),
    memoized("encoded-headers", "grpc-headers", "gateway.rpc.h2_state:_encode"),
    memoized(
        "row-layouts", "new-engines", "sql.storage.row_encoding:row_layout sql.storage.statistics.records:_decoder"
    ),
    memoized("null-bitmaps", "null-scans", "sql.storage.row_decoder:null_bitmap"),
    memoized(
        "overloads",
        "new-arithmetic",
        "sql.planner.pg_rules.resolution:_candidates sql.functions.pg_library.conversions:find_conversion",
    ),
    memoized(
        "converters",
        "triggers",
        "sql.session.templates:_converter sql.session.routines.evaluation:_conversion",
    ),
    memoized(
        "stored-texts",
        "new-statements",
        """sql.planner.stored.expressions:parse_stored_expression sql.planner.stored.views:parse_view_query
        sql.parser.pg_query.routines.blocks:parse_program""",
    ),
    memoized("programs", "short-filters", "sql.pushdown.evaluation:_compile"),
    memoized(
        "links",
        "cascades",
        """sql.executor.references.links:Link.has_equal_types sql.executor.references.links:Link._decode_parent_keys
        sql.executor.references.links:Link.child_index sql.executor.references.links:Link.decode_children
        sql.executor.references.links:Link._decode_child_keys""",
    ),
    memoized(
        "user-types",
        "user-types",
        """sql.base.datatypes.builtin.enums:Enumeration._positions sql.base.datatypes.user_types:Composite.positions
        sql.base.datatypes.user_types:Composite.is_zoned sql.base.datatypes.user_types:Composite._kinds
        sql.base.datatypes.pg_types:enum_type sql.base.datatypes.pg_types:binary_encoder
        sql.base.datatypes.pg_types:binary_decoder sql.planner.domains:validator""",
    ),
    memoized(
        "patterns",
        "SELECT c_name ~ 'r#0+1', c_name LIKE c_mktsegment FROM customer",
        """sql.base.values:_compile_like sql.functions.library.patterns:compile_regex
        sql.functions.library.patterns:_compile_glob sql.functions.pg_library.patterns:_compile""",
    ),
    memoized(
        "json-paths",
        "SELECT jsonb_path_exists(to_jsonb(c_custkey), '$ ? (@ > 9)') FROM customer",
        """sql.functions.json_path.compiler:compile_path sql.functions.library.json_paths:sqlite_path
        sql.functions.library.json_paths:text_array""",
    ),
    memoized(
        "format-templates",
        "SELECT to_char(c_custkey, '999G999'), to_date(c_custkey::text, 'YYYY') FROM customer",
        "sql.functions.library.time_input:_parse sql.functions.pg_library.templates:_parse",
    ),
    memoized(
        "search-queries",
        "SELECT to_tsvector(c_comment) @@ to_tsquery('special & requests') FROM customer",
        "sql.base.datatypes.text_search.queries:parse_query sql.functions.text_search.functions:_parse_query",
    ),
    memoized(
        "time-zones",
        "SELECT max(o_orderdate::timestamp AT TIME ZONE 'Europe/Oslo') FROM orders",
        "sql.base.text_formats.dates:find_zone",
    ),
    memoized("decimal-units", "SELECT sum(o_custkey::numeric(12, 2)) FROM orders", "sql.base.values:place_unit"),
    memoized("requirements", "upgrade-migrations", "sql.statements.schema.requirements:_stored_requirements"),
    memoized("declared-types", "catalog-loads", "sql.storage.descriptor_encoding:_read_declared"),
    memoized(
        "import-texts",
        "csv-import",
        "sql.shell.transfer.columns.dates:_day_readings sql.shell.transfer.columns.names:loose_name",
    ),
)
