"""The generated columns and CHECK constraints with formulas, whose results stand while their inputs do not change.

An earlier release may have rounded each step of such a formula. Computing it again for an unrelated change would alter
a stored amount, or refuse a row that was valid when it was written.
"""

from collections.abc import Sequence

from argosy.sql.base.identity import is_same_value
from argosy.sql.base.rows import Value
from argosy.sql.base.types import Type
from argosy.sql.expression.formulas import has_formula
from argosy.sql.expression.nodes import Expression, Field, Operation, referenced_fields
from argosy.sql.planner.stored.expressions import allows_formula
from argosy.sql.storage.descriptors import Table


def may_have_formulas(table: Table) -> bool:
    """Return whether the text of a generated column or a CHECK constraint allows a formula."""
    texts = (*(each.generated for each in table.columns), *(each.text for each in table.checks))
    return any(map(allows_formula, texts))


def unless_unchanged(value: Expression, kept: Expression, old_fields: Sequence[Field]) -> Expression:
    """Return `kept` in place of a value with a formula, for the rows whose inputs equal those in `old_fields`."""
    if not (old_fields and has_formula(value)):
        return value
    inputs = tuple(referenced_fields(value))
    old_inputs = (old_fields[each.position] for each in inputs)
    is_unchanged = Operation("unchanged", (*inputs, *old_inputs), Type.BOOLEAN, False, _have_same_halves, strict=False)
    return Operation("case", (is_unchanged, kept, value), value.type, kept.nullable or value.nullable)


def _have_same_halves(*values: Value) -> bool:
    half = len(values) // 2
    return is_same_value(values[:half], values[half:])
