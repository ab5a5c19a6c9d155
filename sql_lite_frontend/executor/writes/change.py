"""The compiled form of a change to rows: generated columns, checks and the encoder."""

from collections.abc import Callable
from operator import itemgetter

from argosy.sql.base.datatypes.builtin.records import RowValue
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Row, Rows
from argosy.sql.executor.writes.encoder import RowEncoder
from argosy.sql.expression.nodes import Field
from argosy.sql.planner import plan
from argosy.sql.planner.check_constraints import compile_checks
from argosy.sql.planner.columns import changed_positions, null_violation
from argosy.sql.planner.stored.defaults import compile_generated_columns, with_dependent_columns
from argosy.sql.planner.stored.host_data import is_outdated
from argosy.sql.planner.stored.kept_results import may_have_formulas
from argosy.sql.storage.catalog import Table
from argosy.sql.storage.index_entries import tuple_getter


class RowChange:
    """An insert, an update or a delete of the rows of a table, compiled once.

    A *source row* has the old values at `old_positions`, then the complete new row, and then any other values. An
    insert has no old values, and a delete no new row. `assigned` has the ids of the columns that count for UPDATE OF.
    """

    def __init__(self, table: Table, change: plan.RowWrite | plan.OnConflictUpdate) -> None:
        self.table = table
        self.old_positions = () if isinstance(change, plan.Insert) else change.old_positions
        self.has_deferrable_keys = any(each.deferral for each in change.indexes)
        self.assigned: list[int] = []
        self._skips_invalid = moves_rows = False
        if isinstance(change, plan.Insert):
            self.event = "INSERT"
            self.frees_keys = False
            self._skips_invalid = change.conflict is not None and change.conflict.alternative == "ignore"
        elif isinstance(change, plan.Delete):
            self.event = "DELETE"
            self.frees_keys = True
        else:
            self.event = "UPDATE"
            moves_rows = not changed_positions(table, change.set_positions).isdisjoint(table.primary_key)
            self.frees_keys = moves_rows or any(each.unique for each in change.indexes)
            if table.triggers:
                self.assigned = [table.columns[each].id for each in with_dependent_columns(table, change.set_positions)]
        self.encoder = RowEncoder(table, change.indexes, self.old_positions, moves_rows)
        keys = [table.positions_of(each.column_ids) for each in table.foreign_keys]
        # An update reads the old values of each foreign key that it may change.
        self.may_need_parents = any(not self.old_positions or {*self.old_positions} >= {*each} for each in keys)
        outdated = [each for each in change.indexes if not each.building and is_outdated(table, each)]
        self.has_outdated_index = bool(outdated)
        self.outdated_keys = [each for each in outdated if each.declared_unique]
        start = len(self.old_positions)
        self._new_row: Callable[[Row], Row] = itemgetter(slice(start, start + len(table.columns)))
        self._compares_old = self.event == "UPDATE" and may_have_formulas(table)
        if not isinstance(change, plan.Delete):
            self._compile_rules(change)
        # The plan checks NOT NULL, unless a trigger can still replace the NULL or the row is to be skipped.
        checks_nulls = self._skips_invalid or table.has_row_trigger(self.event, only_before=True)
        self._required = [
            at for at, each in enumerate(table.columns) if checks_nulls and each.not_null and not each.generated
        ]

    def _compile_rules(self, change: plan.Insert | plan.Update | plan.OnConflictUpdate) -> None:
        """Compile the generated columns and the checks. With `_compares_old`, they see the old values after the new."""
        table, old_fields, assigned = self.table, tuple[Field, ...](), tuple[int, ...]()
        if self._compares_old and not isinstance(change, plan.Insert):
            old_fields, assigned = plan.table_fields(table), change.set_positions
            start, positions = len(self.old_positions), range(len(table.columns))
            self._new_row = tuple_getter([*(start + at for at in positions), *map(self.old_positions.index, positions)])
        self._generate = compile_generated_columns(table, old_fields, assigned)
        self._check = compile_checks(table, change.checks, old_fields)
        self._has_checks = change.checks is not None

    def checked_rows(self, source_rows: Rows) -> Rows:
        """Return the new rows with their generated columns. Raises 23502 or 23514, unless it skips such rows."""
        rows = list(map(self._new_row, source_rows)) if self.old_positions else source_rows
        for at in self._required:  # The expression of a generated column relies on NOT NULL.
            if self._skips_invalid:
                rows = [row for row in rows if row[at] is not None]
            elif None in map(itemgetter(at), rows):
                raise null_violation(self.table.columns[at])
        if self._generate is not None:
            rows = self._generate(rows)
        if self._has_checks and self._skips_invalid:
            rows = list(filter(self._is_valid, rows))
        elif self._has_checks:
            self._check(rows)
        return [row[: len(self.table.columns)] for row in rows] if self._compares_old else rows

    def _is_valid(self, row: Row) -> bool:
        try:
            self._check([row])
        except SqlError as error:
            if error.state != "23514":
                raise
            return False
        return True

    def trigger_rows(self, old_rows: Rows) -> list[RowValue]:
        """Return OLD for each of the source rows of an update or a delete."""
        visible = tuple_getter([self.old_positions.index(at) for at in range(len(self.table.visible_columns))])
        return [RowValue(visible(row)) for row in old_rows]
