"""Queries by key outside a transaction, which are a single read under the pin of the catalog version (rule R5)."""

from operator import call
from typing import Final

from argosy.node.base.decimals import call_in_own_context
from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.datatypes.parameters import PARAMETER_CHECKS, check_parameter
from argosy.sql.base.datatypes.registry import SQL_TYPES
from argosy.sql.base.errors import SqlError
from argosy.sql.base.limits import PLAN_CACHE_SIZE
from argosy.sql.base.rows import Row, Rows
from argosy.sql.base.settings import Settings
from argosy.sql.executor.executable import Executable
from argosy.sql.executor.scan import PointLookup, PointPlan
from argosy.sql.expression.nodes import Field, Parameter
from argosy.sql.parser.parameters import CachedStatement, Parameters
from argosy.sql.planner import plan
from argosy.sql.session.planning import plan_key
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.result import Result
from argosy.sql.storage.catalog import Schema
from argosy.txn.client.attempt.state import TryRead

PLAIN_CLASSES: Final = frozenset((bool, bytes, float, int, str))
PLAIN_TYPES: Final = frozenset(map(SQL_TYPES.__getitem__, PLAIN_CLASSES))


class PointQuery:
    """A query by key, with all that does not depend on the values of its parameters.

    `Schema.point_queries` has the latest one of each text. That schema holds for every new snapshot up to `until_ts`.
    `header` is a result without rows, which all executions can share. With a `lookup`, the key is that of an index.
    """

    def __init__(self, parsed: CachedStatement, params: Row, settings: Settings, compiled: Executable) -> None:
        self.lookup = compiled.factory if isinstance(compiled.factory, PointLookup) else None
        first = compiled.point_plan if self.lookup is None else self.lookup.entry
        assert isinstance(first, PointPlan), "a point query needs a point plan"
        self.parsed = parsed
        self.header = Result(compiled.prepared.columns, column_types=compiled.column_types)
        self.held_bytes = compiled.held_bytes
        self.tables = compiled.prepared.tables
        self.until_ts = 0
        self._classes = [*map(type, params)] if parsed.param_types is None else None
        self._path_inputs = settings.path_inputs
        self._plan = first
        # With parameters of these classes, the query needs neither their conversion nor a decimal context.
        is_plain = not (parsed.param_spec.positions or self.lookup) and _is_plain(compiled.prepared.root)
        self._plain_classes = self._classes if is_plain and PLAIN_CLASSES.issuperset(self._classes or ()) else None
        self._plain_checks = [PARAMETER_CHECKS.get(each, each) for each in self._plain_classes or ()]

    def key(self, params: Row, settings: Settings) -> bytes | None:
        """Return the key to read. Returns None if there is none, or if this execution has another `plan_key`."""
        if settings.path_inputs != self._path_inputs:
            return None
        if self._classes is not None and self._classes != [*map(type, params)]:
            return None
        try:
            return self._plan.span.point_key(params)
        except SqlError:  # The ordinary path reports the error, provided that this plan is still current then.
            return None

    def result(self, key: bytes, value: bytes | None, params: Row, text: str) -> Result:
        """Return the result of the statement `text` for the stored value of the key. Raises SqlError."""
        try:
            rows = self._plan.decode_row(key, value, params)
        except SqlError as error:
            raise error.with_text(text) from None
        return Result(self.header.columns, first_batch=rows, column_types=self.header.column_types)

    def read_nowait(self, parameters: Parameters, settings: Settings, try_read: TryRead, until_ts: int) -> Rows | None:
        """Return the rows for a program's parameters, or None unless `try_read` serves them up to `until_ts`.

        Raises SqlError.
        """
        is_plain = type(parameters) is tuple and [*map(type, parameters)] == self._plain_classes
        if not is_plain or settings.path_inputs != self._path_inputs:
            return call_in_own_context(self._convert_and_read, parameters, settings, try_read, until_ts)
        params = tuple(map(call, self._plain_checks, parameters))
        key = self._plan.span.point_key(params)
        if key is None or (read := try_read(SQL_SPACE + key, 0)) is None or read[0] > until_ts:
            return None
        return self._plan.decode_row(key, read[1], params)

    def _convert_and_read(
        self, parameters: Parameters, settings: Settings, try_read: TryRead, until_ts: int
    ) -> Rows | None:
        if self._classes is None:  # The query is a template, whose text is that of no statement.
            return None
        params = tuple(map(check_parameter, self.parsed.to_positional(parameters)))
        key = self.key(params, settings)
        if key is None or (read := try_read(SQL_SPACE + key, 0)) is None or read[0] > until_ts:
            return None
        rows = self._plan.decode_row(key, read[1], params)
        if self.lookup is None or not rows:
            return rows
        read = try_read(SQL_SPACE + (key := self.lookup.row_key(rows[0])), read[0])
        return None if read is None else self.lookup.row.decode_row(key, read[1], params)


def _is_plain(root: plan.Node | plan.Write) -> bool:
    """Return whether a point query computes nothing, and returns only values that need no decimal context."""
    if isinstance(root, plan.Project) and all(isinstance(each, Field) for each in root.expressions):
        root = root.source
    if not isinstance(root, plan.Scan) or root.condition is not None or not root.index.is_plain:
        return False
    has_plain_key = all(isinstance(each, Parameter) and each.type in PLAIN_TYPES for (each,) in root.span.equal)
    return has_plain_key and all(each.type in PLAIN_TYPES for each in root.fields)


def find_point_query(
    engine: EngineResources, parsed: CachedStatement, params: Row, settings: Settings
) -> tuple[PointQuery, bytes] | None:
    """Return the point query and its key, if the statement has such a plan for the pinned catalog version."""
    schema, pin = engine.schemas.latest, engine.catalog_version.current
    if pin is None or pin.value != schema.version:
        return None
    if found := cache_point_query(schema, parsed, params, settings):
        found[0].until_ts = pin.until_ts
    return found


def cache_point_query(
    schema: Schema, parsed: CachedStatement, params: Row, settings: Settings
) -> tuple[PointQuery, bytes] | None:
    """Return the point query and its key, if the schema has such a plan for the statement."""
    point: PointQuery | None = schema.point_queries.get(parsed.text)
    if point is None or point.parsed.identity != parsed.identity or (key := point.key(params, settings)) is None:
        compiled: Executable | None = schema.plans.get(plan_key(parsed, params, settings))
        if compiled is None or not (compiled.point_plan or isinstance(compiled.factory, PointLookup)):
            return None
        if (key := compiled.first_key(params)) is None:
            return None
        point = PointQuery(parsed, params, settings, compiled)
        schema.point_queries.add(parsed.text, point, parsed.text, PLAN_CACHE_SIZE)
    return point, key
