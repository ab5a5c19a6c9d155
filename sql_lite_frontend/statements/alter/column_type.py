"""ALTER COLUMN ... TYPE. A type that holds every old value as it is needs no rewrite."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.fractions import Numeric
from argosy.sql.base.datatypes.builtin.integers import sequence_type
from argosy.sql.base.datatypes.definition import UserType
from argosy.sql.base.datatypes.pg_types import pg_type_of
from argosy.sql.base.datatypes.text_search.configurations import REGCONFIG
from argosy.sql.base.datatypes.user_types import base_type, domain_of
from argosy.sql.base.errors import SqlError
from argosy.sql.base.rows import Value
from argosy.sql.base.types import NUMBER_TYPES, Type
from argosy.sql.parser import ast
from argosy.sql.parser.schema.changes import SetType
from argosy.sql.parser.stored import embed_postgres, postgres_source
from argosy.sql.planner.check_constraints import plan_checks
from argosy.sql.planner.columns import column_default
from argosy.sql.planner.plan import table_fields
from argosy.sql.planner.stored.expressions import parse_stored_expression
from argosy.sql.planner.stored.indexes import bind_index_expressions, lacks_formulas
from argosy.sql.statements.alter.constraints import validate_foreign_key
from argosy.sql.statements.alter.rewrite import rewrite_table
from argosy.sql.statements.alter.shape import find_column, with_column
from argosy.sql.statements.definition.columns import stored_collation, with_default, with_domain_default
from argosy.sql.statements.definition.sequences import change_sequence
from argosy.sql.statements.schema.context import SchemaContext, dependency_error
from argosy.sql.statements.schema.key_forms import with_formulas
from argosy.sql.statements.schema.removal import parent_column_names
from argosy.sql.statements.schema.views import views_using
from argosy.sql.statements.types.uses import require_type_unnamed
from argosy.sql.storage.catalog import Column, Index, Table
from argosy.sql.storage.descriptors import Reference
from argosy.sql.storage.padding import can_have_padding
from argosy.sql.storage.wide_numerics import is_wide
lazy from argosy.sql.functions.pg_library.conversions import find_conversion


def set_types(context: SchemaContext, table: Table, actions: Sequence[SetType]) -> Coro[None]:
    """Change the types of columns with at most one rewrite, in which every USING reads the original row.

    Raises the errors of the conversions and of the table's constraints, 0A000 or 2BP01.
    """
    changed = table
    values: dict[str, ast.Expression] = {}
    narrowed: set[str] = set()
    for action in actions:
        position = find_column(table, action.column)
        old = table.columns[position]
        if changed.columns[position].full_type != old.full_type:
            raise SqlError("0A000", f'cannot alter type of column "{old.name}" twice', action.column.location)
        new, value = yield from _change_column(context, table, old, action)
        changed = with_column(changed, position, new)
        if value is None:
            values.pop(old.name, None)
        else:
            values[old.name] = value
            require_type_unnamed(changed, old, action.column.location)
        if _has_same_places(old, new) and _keeps_values(action):
            narrowed.add(old.name)
        else:
            narrowed.discard(old.name)
    if not values:
        context.save(table, changed)
        return
    indexes = []
    for each in changed.indexes:  # An index whose expression has become a formula has no older arithmetic to keep.
        index = _retyped(changed, each)
        indexes.append(index if lacks_formulas(table, each) else with_formulas(changed, index))
    changed = replace(changed, indexes=tuple(indexes))
    plan_checks(changed)
    table = yield from rewrite_table(context, table, changed, values, narrowed)
    for child, key in (yield from _references_on(context, table, set(values))):
        yield from validate_foreign_key(context, child, key, rows=key.validated)


def _change_column(
    context: SchemaContext, table: Table, old: Column, action: SetType
) -> Coro[tuple[Column, ast.Expression | None]]:
    """Return the column's new descriptor, and the expression for its values unless they stay as they are."""
    wanted = action.definition
    location = action.column.location
    new = replace(old, type=wanted.type, declared=base_type(wanted).declared, domain=domain_of(wanted))
    new = replace(new, collation=stored_collation(wanted))
    if old.inherits_default or (new.domain and not old.has_default):
        new = yield from with_domain_default(new, context.state)
        old = replace(old, default=b"", default_text="")
    if new.type is not Type.INTEGER and (old.identity or old.autoincrement):
        raise SqlError("42P16", f"column {old.name} draws from a sequence, so it must be an integer", location)
    if old.identity and (declared := sequence_type(new)) != sequence_type(old):
        yield from change_sequence(old.sequence, (("declared", declared),), context.state, context.rng)
    if _is_widening(old, new) and _keeps_values(action):
        return (yield from _with_written_default(context, old, new)) or new, None
    is_other_type = new.type is not old.type or isinstance(old.declared, UserType) or isinstance(new.declared, UserType)
    for view in (yield from views_using(context, table, old)) if is_other_type else ():
        hint = "drop the view, and create it again afterwards"
        raise dependency_error(f"change the type of column {old.name}", f"view {view.name}", location, hint)
    if old.type is not Type.INTEGER and new.type is Type.INTEGER:
        new = replace(new, manual_key=True)
    as_written = yield from _with_written_default(context, old, new)
    new = as_written or (yield from _with_converted_default(context, old, new, location))
    column = ast.Column("", old.name, location)  # PostgreSQL converts it only as an assignment would.
    value = action.using or (column if context.rules.retypes_by_assignment else _converted(column, old, new, location))
    return new, value


def _is_widening(old: Column, new: Column) -> bool:
    """Return whether every value of the old type is also one of the new type, with the same stored form."""
    if old.type is not new.type or new.domain not in (None, old.domain):
        return False
    if can_have_padding(old.declared):  # Any other type drops the stored spaces.
        return new.declared == old.declared
    if is_wide(old.declared) and new.declared is None:  # The stored values can lack zeros that only the type implies.
        return False
    if old.declared is None or new.declared is None:
        # A type with an order of its own gives stored expressions another meaning than its storage type does.
        return new.declared is None and (old.declared is None or old.declared.sort_key() is None)
    return new.declared.includes(old.declared)


def _has_same_places(old: Column, new: Column) -> bool:
    """Return whether both types are exact numbers with the same decimal places, so that no value is rounded."""
    if isinstance(old.declared, Numeric) and isinstance(new.declared, Numeric):
        return old.declared.scale == new.declared.scale and bool(old.declared.digits and new.declared.digits)
    return old.type is new.type is Type.INTEGER


def _keeps_values(action: SetType) -> bool:
    """Return whether USING is absent, or is only the cast to the new type that migration tools always write."""
    using, wanted = action.using, action.definition
    if isinstance(using, ast.Cast) and (using.type, using.declared) == (wanted.type, wanted.declared):
        using = using.argument
    return using is None or (isinstance(using, ast.Column) and using.name == action.column.name)


def _converted(value: ast.Expression, old: Column, new: Column, location: int) -> ast.Expression:
    """Return the AST of `value` in the new type. The column's own limits are left to the assignment."""
    if old.type is new.type:
        return value
    if new.type is Type.INTEGER and old.type in NUMBER_TYPES:
        value = ast.Call("round", (value,), location)
    return ast.Cast(value, new.type, location)


def _with_written_default(context: SchemaContext, old: Column, new: Column) -> Coro[Column | None]:
    """Compute a constant default again from its text, because the old type may have rounded it.

    Returns None if the stored value must be converted instead.
    """
    text = old.default_source
    if not (old.default and text and context.rules.retypes_by_assignment):
        return None
    written = parse_stored_expression(text)
    if isinstance(written, ast.Constant) and written.type is Type.UNKNOWN:  # It has the old type, without a modifier.
        if (old.type.element or old.type) in (Type.INTERVAL, Type.TEXT) and pg_type_of(old).name != "varchar":
            return None
        text = embed_postgres(f"{postgres_source(text)}::{pg_type_of(old).sql_name}")
    with suppress(SqlError):
        column = yield from with_default(new, parse_stored_expression(text), text, context.state, -1)
        return column if column.default else None
    return None


def _with_converted_default(context: SchemaContext, old: Column, new: Column, location: int) -> Coro[Column]:
    if not old.default and not old.default_text:
        return new
    constant = _converted(ast.Constant(column_default(old).value, old.type, location), old, new, location)
    try:
        if (
            context.rules.retypes_by_assignment
            and old.default
            and (value := _special_default(context, old, new)) is not None
        ):
            constant = ast.Constant(value, new.type, location)
        default = parse_stored_expression(old.default_text) if old.default_text else constant
        return (yield from with_default(new, default, old.default_text, context.state, location))
    except SqlError as error:
        message = f"the default of column {old.name} does not fit its new type: {error.message}"
        raise SqlError(
            "42804", message, location, "use DROP DEFAULT before the change, and SET DEFAULT after it"
        ) from None


def _special_default(context: SchemaContext, old: Column, new: Column) -> Value:
    """Return a constant default in the new type if that needs the time zone or a configuration's name, or else None."""
    conversion, value = find_conversion(pg_type_of(old), pg_type_of(new)), column_default(old).value
    if conversion is None or conversion.function is None or value is None:
        return None
    if conversion.zoned:
        return conversion.function(context.state.session.settings.zone, value)
    return conversion.function(value) if old.declared is REGCONFIG else None


def _retyped(table: Table, index: Index) -> Index:
    bound = bind_index_expressions(index, table_fields(table))
    expressions = tuple(replace(each, type=value.type) for each, value in zip(index.expressions, bound, strict=True))
    return replace(index, expressions=expressions)


def _references_on(context: SchemaContext, table: Table, names: set[str]) -> Coro[list[Reference]]:
    """Return the foreign keys that have one of the named columns on either side."""
    ids = {each.id for each in table.visible_columns if each.name in names}
    incoming = yield from context.schema.referencing(context.transaction, table.name)
    own = [Reference(table, each) for each in table.foreign_keys if ids.intersection(each.column_ids)]
    return own + [each for each in incoming if names.intersection(parent_column_names(table, each.key))]
