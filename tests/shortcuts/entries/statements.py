"""The caches of syntax trees, descriptors and plans, and the paths around the planner."""

from dataclasses import replace

from argosy.sql.base.errors import SqlError
from argosy.sql.parser.pg_query.script import parse_script
from argosy.sql.parser.templates import MARK, Templates
from argosy.sql.parser.utility.trees import without_locations
from argosy.sql.session import planning, templates
from argosy.sql.shell.catalog_cache import read_catalog
from argosy.sql.storage.mirror.refresh import CatalogMirror
from argosy.sql.system.groups import builtin_group
from tests.shortcuts.hooks import Shortcut, always, around, checked, declining, dict_cache, never, together

SCHEMA = "sql.storage.catalog:Schema"
EVALUATOR = "sql.session.routines.evaluation:Evaluator"
EXECUTE = "sql.session.planned:execute_planned"
SHARED_PLAN = "sql.session.templates:shared_plan"
TEMPLATES = "sql.parser.templates:Templates"
POINT_QUERY = "sql.session.point_query:find_point_query"
CACHED_POINT_QUERY = "sql.session.point_query:cache_point_query"
REPEATED_POINT_QUERY = "dbapi.base:ConnectionBase.execute_nowait"
PARSE_SCRIPT = "sql.postgres.engine:PostgresEngine.parse_script"
MIRROR = "sql.storage.mirror.refresh:CatalogMirror"
SECTIONS = "sql.storage.mirror.sections"
SYSTEM_TABLES = "sql.system.rows.tables"
BUILTIN_PART = f"{SYSTEM_TABLES}:_KeyedTable.builtin_part"
SHELL_CATALOG = "sql.shell.catalog_cache:CatalogCache"


def _compare_under(hook, schema, transaction, cached, computation, key, ignored=None):
    """Compare an entry with a coroutine's result. A statement that has outlasted its catalog version cannot."""
    if transaction.start_ts and schema.caching and (yield from schema._is_seen_by(transaction)):
        try:
            fresh = yield from computation
        except SqlError as error:
            if error.state[:2] not in ("0A", "3F", "42"):  # Only these follow from the catalog.
                raise
            fresh = error
        hook.compare(cached, fresh, key, ignored)


def _audit_descriptor(hook, original, schema, cache, transaction, name, *arguments):
    if name in cache:
        fresh = original(schema, {}, transaction, name, *arguments)
        yield from _compare_under(hook, schema, transaction, cache[name], fresh, name)
    return (yield from original(schema, cache, transaction, name, *arguments))


def _audit_derived(hook, original, schema, transaction, build, *inputs):
    is_hit = (build, inputs) in schema._derived or ("", (build, inputs)) in schema.plans
    result = yield from original(schema, transaction, build, *inputs)
    if is_hit:
        yield from _compare_under(hook, schema, transaction, result, build(schema, transaction, *inputs), build)
    return result


class _NotedTables(tuple):
    """The `tables` of a plan, which also carry the statement and the functions that the planner was given."""

    _inputs: tuple


def _note_inputs(hook, original, statement, tables, types, positions, statistics=None, routines=None, *rest, **named):
    prepared = original(statement, tables, types, positions, statistics, routines, *rest, **named)
    noted = _NotedTables(prepared.tables)
    noted._inputs = statement, positions, routines
    return replace(prepared, tables=noted)


def _essence(prepared) -> tuple:
    """Return what must agree in two plans. Statistics may have led to other operators."""
    return prepared.tables._inputs, prepared.tables, prepared.columns, [each.type for each in prepared.param_types]


def _compare_plan(hook, cached, parsed, types, schema, state):
    def plan_again():
        statement = parsed.statement
        plan = planning.prepare_statement(statement, parsed.param_spec, schema, state, types, parsed.for_client)
        return _essence((yield from plan))

    if cached is not None and isinstance(cached.prepared.tables, _NotedTables):
        # A template has the locations of any one of its texts, and never reports them.
        ignored, essence = "location" if MARK in parsed.text else None, _essence(cached.prepared)
        yield from _compare_under(hook, schema, state.transaction, essence, plan_again(), parsed.text, ignored)


def _audit_plan(hook, original, parsed, params, engine, state, *rest, **options):
    """Audit a plan after its execution, so that the statement takes its snapshot in the usual way."""
    settings = state.session.settings
    key = planning.plan_key(parsed, params, settings)
    known = {schema: schema.plans.get(key) for schema in engine.schemas._versions.values()}
    result = yield from original(parsed, params, engine, state, *rest, **options)
    types = planning.parameter_types(params) if parsed.param_types is None else parsed.param_types
    for schema, cached in known.items() if state.session.settings is settings else ():
        yield from _compare_plan(hook, cached, parsed, types, schema, state)
    return result


def _audit_bulk_plan(hook, original, parsed, types, schema, state):
    compiled = yield from original(parsed, types, schema, state)
    yield from _compare_plan(hook, compiled, parsed, types, schema, state)
    return compiled


def _audit_site(hook, original, evaluator, sql, *arguments):
    """Compare the compiled expression of a site. Its statement, if it has one, is audited with the plans."""

    def compile_again():
        return (yield from evaluator._compile_site(sql, 2)).scalar

    if (site := evaluator._cached(sql)) is not None:
        transaction = evaluator.state.transaction
        yield from _compare_under(hook, evaluator.schema, transaction, site.scalar, compile_again(), sql.text)
    return (yield from original(evaluator, sql, *arguments))


def _audit_template(hook, original, cache, text):
    def essence(lifted):
        return without_locations(lifted.template.statement), lifted.template.param_types, lifted.rows

    found = original(cache, text)
    if found is not None:
        empty = Templates(cache._dialect, cache._parse)
        fresh = original(empty, text) or original(empty, text)  # A shape gets its template when it is seen again.
        if fresh is not None and fresh.lifted.template.text == found.lifted.template.text:  # A zero may stay fixed.
            hook.compare(essence(found.lifted), essence(fresh.lifted), text)
    return found


def _audit_shared_plan(hook, original, template, schema, state):
    """Compare the types to which the literals are converted. The plan itself is audited with the others.

    A template has the locations of whichever text it was made from, and reports no error with them.
    """

    def essence(shared):
        parsed = replace(shared.parsed, statement=without_locations(shared.parsed.statement))
        return parsed, [each._target for each in shared.converters], shared.not_null

    def plan_again():
        return essence((yield from templates._plan(template, schema, state)))

    shared = yield from original(template, schema, state)
    if shared.parsed is not None:
        yield from _compare_under(hook, schema, state.transaction, essence(shared), plan_again(), template.text)
    return shared


def _audit_section(hook, original, mirror, kind, version, snapshot):
    section = yield from original(mirror, kind, version, snapshot)
    fresh = yield from original(CatalogMirror(), kind, version, snapshot)
    hook.compare(*(sorted((each.key, each.stored) for each in one.entries()) for one in (section, fresh)), kind.prefix)
    return section


def _audit_postings(hook, original, section, index, term):
    found = original(section, index, term)
    expected = [each.key for each in section.entries() if term in index(each.descriptor)]
    hook.compare(sorted(each.key for each in found), sorted(expected), term)
    return found


def _audit_system_rows(hook, original, relation, context, *arguments, **named):
    """Compare the rows with those that this statement has computed by itself."""
    rows = original(relation, context, *arguments, **named)
    shared = context.statement_tables
    own = vars(context).setdefault("audited_tables", {})
    for key, parts in shared.items():
        own.setdefault(key, parts if key[1].name == "STATEMENT" else {})
    context.statement_tables = own
    try:
        fresh = original(relation, context, *arguments, **named)
    finally:
        context.statement_tables = shared
    hook.compare(sorted(map(repr, rows)), sorted(map(repr, fresh)), relation.name)
    return rows


def _audit_builtin_rows(hook, original, table):
    """Compare the rows once for each statement and table, because a join asks for them again for each row."""
    part = original(table)
    audited = vars(table.context).setdefault("audited_parts", set())
    if part in audited:
        return part
    audited.add(part)
    hook.compare(sorted(map(repr, part.rows)), sorted(map(repr, table._part(builtin_group(), {}).rows)))
    return part


def _audit_shell_catalog(hook, original, cache, transaction):
    yield from original(cache, transaction)
    hook.compare(cache._catalog, (yield from read_catalog(transaction)))


SHORTCUTS = (
    Shortcut(
        "one-time-conditions",
        "A condition without fields passes all rows or none.",
        "SELECT count(*) FROM orders WHERE 1 = 0",
        declining("sql.executor.scan:compile_gate"),
    ),
    Shortcut(
        "subquery-guards",
        "Nothing uses the result of a subquery in a branch that is not taken.",
        "SELECT sum(CASE o_custkey WHEN 1 THEN (SELECT count(*) FROM lineitem WHERE l_orderkey = o_orderkey) END)"
        " FROM orders",
        declining("sql.optimizer.subquery_guards:_guard"),
    ),
    Shortcut(
        "flattened-lateral",
        "A correlated filter selects the same pairs as a join's condition.",
        "SELECT count(*) FROM orders, LATERAL (SELECT FROM nation WHERE n_nationkey = o_orderkey) n",
        declining("sql.optimizer.subqueries:_flatten"),
    ),
    Shortcut(
        "packed-lists",
        "All items of a list of parameters are bound alike.",
        "new-lists",
        declining("sql.postgres.statements:pack_list"),
    ),
    Shortcut(
        "builtin-rows",
        "The rows of built-in objects are the same in all catalog versions.",
        "migrations",
        always(BUILTIN_PART, "self.source.lifetime is Lifetime.STATEMENT"),
        around(BUILTIN_PART, _audit_builtin_rows),
        (f"{SYSTEM_TABLES}:_builtin_parts",),
    ),
    Shortcut(
        "shell-catalog",
        "Every change of a descriptor changes the catalog version.",
        "prompts",
        always(f"{SHELL_CATALOG}._reload", "version != self._version"),
        around(f"{SHELL_CATALOG}._reload", _audit_shell_catalog),
        (SHELL_CATALOG,),
    ),
    dict_cache(
        "statements",
        "Nothing changes a syntax tree.",
        "embedded-selects",
        "sql.session.resources:EngineResources.parse",
        lambda engine, text: (engine._statement_cache, text),
        "sql.session.resources:EngineResources._statement_cache",
        "sql.base.cache:StatementCache",
    ),
    Shortcut(
        "scripts",
        "Nothing changes a syntax tree.",
        "orm-select",
        never(PARSE_SCRIPT, "self._scripts.get(text)"),
        checked(PARSE_SCRIPT, lambda engine, text: parse_script(text)),
        ("sql.postgres.engine:PostgresEngine._scripts",),
    ),
    Shortcut(
        "templates",
        "A lifted literal means the same as a parameter.",
        "literal-selects",
        declining(f"{TEMPLATES}.lift"),
        around(f"{TEMPLATES}.lift", _audit_template),
        tuple(f"{TEMPLATES}.{each}" for each in ("_templates", "_fixed", "_recent")),
    ),
    Shortcut(
        "literal-inserts",
        "A literal in a row is read as the parser would read it, and converted as the planner would convert it.",
        "dump-inserts",
        together(declining(f"{TEMPLATES}.lift_rows"), declining("sql.parser.templates:lift_parsed")),
    ),
    Shortcut(
        "inserts-together",
        "Plain INSERTs that all succeed have the effect of one with all their rows.",
        "script-inserts",
        declining("sql.session.session:Session.insert_together", False),
    ),
    Shortcut(
        "insert-lines",
        "The pattern accepts only lines that are one whole statement.",
        "script-inserts",
        declining("sql.shell.console.splitter:StatementSplitter._take_insert"),
    ),
    Shortcut(
        "writes-by-keys",
        "Writes of different rows that change no key are independent of each other.",
        "executemany-updates",
        declining("sql.executor.builder:_bulk_point_plan"),
    ),
    Shortcut(
        "uniform-values",
        "One expression converts all cells of one form.",
        "bulk-create",
        declining("sql.planner.insert_rows:uniform_column"),
    ),
    Shortcut(
        "descriptors",
        "Every change of a descriptor changes the catalog version.",
        "new-statements",
        never(f"{SCHEMA}._lookup", "name in cache"),
        around(f"{SCHEMA}._lookup", _audit_descriptor),
        (
            "sql.storage.catalog:SchemaCache",
            "sql.storage.catalog:SchemaCache._versions",
            "sql.session.resources:EngineResources.schemas",
        ),
    ),
    Shortcut(
        "derived",
        "A function of the catalog reads nothing but that and its arguments.",
        "triggers",
        never(f"{SCHEMA}.derived", "key in self._derived"),
        around(f"{SCHEMA}.derived", _audit_derived),
        (f"{SCHEMA}._derived",),
    ),
    Shortcut(
        "inner-plans",
        "The plan of a trigger or a cascade follows from its key.",
        "triggers",
        never(f"{SCHEMA}.compiled", "self.plans.get(key)"),
        around(f"{SCHEMA}.compiled", _audit_derived),
    ),
    Shortcut(
        "plans",
        "The key and the catalog version cover all that the planner has read.",
        "tpcb-like",
        together(
            never(EXECUTE, "pinned[0].plans.get(cache_key)"),
            never("sql.session.planned:_look_up_and_run", "schema.plans.get(cache_key)"),
            never(CACHED_POINT_QUERY, "schema.plans.get(plan_key(parsed, params, settings))"),
            never(CACHED_POINT_QUERY, "schema.point_queries.get(parsed.text)"),
            declining(REPEATED_POINT_QUERY),
            never("sql.session.planning:plan_ahead", "schema.plans.get(key)"),
            never("sql.session.planning:bulk_plan", "schema.plans.get(key)"),
            never(SHARED_PLAN, "schema.plans.get(key)"),
            declining("sql.session.templates:bind_cached"),
        ),
        together(
            around("sql.executor.builder:prepare", _note_inputs),
            around(EXECUTE, _audit_plan),
            around("sql.session.planning:bulk_plan", _audit_bulk_plan),
            around(SHARED_PLAN, _audit_shared_plan),
            declining(POINT_QUERY),  # A point query has no transaction in which to plan it again.
            declining(REPEATED_POINT_QUERY),
        ),
        (f"{SCHEMA}.plans", f"{SCHEMA}.point_queries"),
    ),
    Shortcut(
        "presumed-plans",
        "A statement has no effect before its first read confirms the pin.",
        "tpcb-like",
        never(EXECUTE, "presumed.reads_before_effects"),
    ),
    Shortcut(
        "presumed-descriptions",
        "No answer leaves before the statement's snapshot confirms the schema.",
        "orm-select",
        never("sql.postgres.commands.handlers:Commands.describe", "runs_next"),
    ),
    Shortcut(
        "constant-queries",
        "A list of literals depends on no catalog.",
        "pings",
        declining("sql.session.planned:_constant_plan"),
    ),
    Shortcut(
        "point-queries",
        "One read under a pin is a whole transaction.",
        "embedded-selects",
        together(declining(POINT_QUERY), declining(REPEATED_POINT_QUERY)),
    ),
    Shortcut(
        "offset-scans",
        "Each stored row of the span is a row of the query, and nothing is evaluated for it.",
        "pages",
        declining("sql.executor.pushed.offset:offset_scan"),
    ),
    Shortcut(
        "plain-counts",
        "A count of keys equals the count of the rows that a scan without a condition returns.",
        "generated-keys",
        declining("sql.executor.pushed.operators:PushedScan._prefers_count", False),
    ),
    Shortcut(
        "last-keys",
        "A snapshot gains no key except by the transaction's own writes.",
        "generated-keys",
        never("txn.client.transaction:KvTransaction.peek_last_key", "written >= state.last_keys.get(span, span[1])"),
    ),
    Shortcut(
        "sites",
        "Compiled stored code depends only on the catalog, the path and its variables' types.",
        "triggers",
        declining(f"{EVALUATOR}._cached"),
        around(f"{EVALUATOR}.evaluate", _audit_site),
        (f"{SCHEMA}.sites",),
    ),
    Shortcut(
        "scalar-sites",
        "An expression that reads no table needs no snapshot.",
        "loops",
        declining("sql.session.routines.evaluation:_only_expression"),
    ),
    Shortcut(
        "catalog-mirror",
        "The change log names every key in which two catalog versions differ.",
        "migrations",
        never(f"{MIRROR}.section", "self._latest.get(kind)"),
        together(around(f"{MIRROR}.section", _audit_section), around(f"{SECTIONS}:Section.find", _audit_postings)),
        (f"{SECTIONS}:Entry._terms", f"{SECTIONS}:Entry.descriptor", f"{SECTIONS}:_Layer.indexes"),
    ),
    Shortcut(
        "system-rows",
        "The `Lifetime` of a system table names all that its rows depend on.",
        "reflection",
        never(f"{SYSTEM_TABLES}:_parts", "lifetime is not Lifetime.STATEMENT"),
        around(f"{SYSTEM_TABLES}:find_rows", _audit_system_rows),
        (
            "sql.system.context:CatalogCache",
            "sql.system.context:CatalogCache._for_dumps",
            "sql.system.context:TableRows.indexes",
            f"{SYSTEM_TABLES}:_KeyedTable.parts",
        ),
    ),
)
