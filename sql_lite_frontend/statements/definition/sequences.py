"""CREATE, ALTER and DROP SEQUENCE, and the sequences that columns own.

A counter is written outside the transaction that defines its sequence. Its id is therefore random, so that it is not
used again after a rollback, and RESTART gives the sequence a new counter, so that a rollback brings back the old one.
"""

from dataclasses import replace
from itertools import count
from typing import Any

from argosy.node.base.coroutine import Coro
from argosy.sql.base.datatypes.builtin.integers import sequence_limits, sequence_type
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.qualified import bare_name, schema_of, sibling_name
from argosy.sql.executor.generation.keys import require_sequence
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.executor.undo import Effect
from argosy.sql.parser import ast
from argosy.sql.planner.columns import column_position
from argosy.sql.planner.stored.defaults import (
    default_sequence,
    nextval_text,
    used_sequences,
)
from argosy.sql.statements.schema.literal_names import release_literals
from argosy.sql.statements.schema.views import follow_rename
from argosy.sql.storage.catalog import Column, Schema, Sequence, Table
from argosy.sql.storage.catalog_dependency import find_by_term
from argosy.sql.storage.catalog_writes import (
    Rng,
    allocate_id,
    bump_catalog_version,
    mark_dropped,
    put_sequence,
    put_table,
)
from argosy.sql.storage.counters import sequence_counter
from argosy.sql.storage.key_encoding import new_counter_id, sequence_counter_key, sequence_key
from argosy.sql.storage.mirror.sections import TABLES
from argosy.sql.storage.namespaces import RELATIONS
from argosy.txn.client.transaction import KvTransaction


def create_sequence(statement: ast.CreateSequence, state: TransactionState, rng: Rng) -> Coro[None]:
    """Execute CREATE SEQUENCE. Raises 42P07 or 22023."""
    name, options = statement.name.name, dict(statement.options)
    if statement.if_not_exists and (yield from Schema(caching=False).kind_of(state.transaction, name)):
        state.session.notify(f'relation "{name}" already exists, skipping', "42P07")
        return
    if "name" in options:
        raise SqlError("42601", "SEQUENCE NAME is allowed only in an identity column", statement.name.location)
    sequence = yield from _new_sequence(name, options, state, rng)
    if "owner" in options:
        sequence = yield from _set_owner(sequence, options["owner"], state, rng)
    put_sequence(sequence, state.transaction, rng)


def create_owned_sequence(
    table: Table, column: Column, options: ast.SequenceOptions, state: TransactionState, rng: Rng
) -> Coro[str]:
    """Create the sequence of a column, and return its name. The caller stores that name in the column."""
    settings = {"declared": sequence_type(column), **dict(options)}
    name = yield from owned_sequence_name(table, column, options, state)
    sequence = yield from _new_sequence(name, settings, state, rng)
    put_sequence(replace(sequence, owner_id=table.id), state.transaction, rng)
    return sequence.name


def owned_sequence_name(
    table: Table, column: Column, options: ast.SequenceOptions, state: TransactionState
) -> Coro[str]:
    """Return the stored name that a new sequence of a column gets."""
    name: str = dict(options).get("name", "")
    numbers = count()
    name = name and sibling_name(table.name, bare_name(name))
    while not name:
        name = sibling_name(table.name, replace(table, columns=(column,)).constraint_name((0,), "seq", next(numbers)))
        if (yield from Schema(caching=False).kind_of(state.transaction, name)):
            name = ""
    return name


def _new_sequence(name: str, options: dict[str, Any], state: TransactionState, rng: Rng) -> Coro[Sequence]:
    yield from _require_unused(name, state)
    sequence = Sequence((yield from allocate_id(state.transaction)), name, counter_id=new_counter_id(rng))
    return _with_options(sequence, {"minimum": None, "maximum": None, "start": None, **options})


def _require_unused(name: str, state: TransactionState) -> Coro[None]:
    if kind := (yield from Schema(caching=False).kind_of(state.transaction, name)):
        raise SqlError("42P07", f"{kind} {name} already exists")


def _with_options(sequence: Sequence, options: dict[str, Any]) -> Sequence:
    """Apply the numeric options, where None selects the default. Raises 22023 if they contradict each other."""
    values = {name: options.get(name, getattr(sequence, name)) for name in ("increment", "cycle", "cache", "declared")}
    (low, high), ascending = sequence_limits(values["declared"]), values["increment"] > 0
    old_low, old_high = sequence_limits(sequence.declared)
    # A bound that was the limit of the old type becomes that of the new one.
    minimum = options.get("minimum", low if sequence.minimum == old_low else sequence.minimum)
    maximum = options.get("maximum", high if sequence.maximum == old_high else sequence.maximum)
    minimum = (1 if ascending else low) if minimum is None else minimum
    maximum = (high if ascending else -1) if maximum is None else maximum
    start = options.get("start", sequence.start)
    start = (minimum if ascending else maximum) if start is None else start
    restart = options.get("restart", sequence.restart)
    if not values["increment"] or values["cache"] < 1:
        raise SqlError("22023", "INCREMENT must not be 0, and CACHE must be at least 1")
    if not low <= minimum < maximum <= high:
        raise SqlError("22023", f"MINVALUE ({minimum}) must be below MAXVALUE ({maximum}), within {low} to {high}")
    for value in (start, options.get("restart")):
        if value is not None and not minimum <= value <= maximum:
            raise SqlError("22023", f"sequence {sequence.name} cannot start at {value}, outside {minimum} to {maximum}")
    return replace(sequence, minimum=minimum, maximum=maximum, start=start, restart=restart, **values)


def alter_sequence(statement: ast.AlterSequence, state: TransactionState, rng: Rng) -> Coro[None]:
    """Execute ALTER SEQUENCE. Raises 42P01, 22023 and others."""
    name, schema = statement.name.name, Schema(caching=False)
    if statement.options and not (
        statement.if_exists and (yield from schema.sequence(state.transaction, name)) is None
    ):
        options = tuple(
            (key, sibling_name(name, bare_name(value)) if key == "name" else value) for key, value in statement.options
        )
        yield from change_sequence(name, options, state, rng)
    elif not statement.if_exists:
        yield from require_sequence(name, schema, state.transaction)


def change_sequence(name: str, changes: ast.SequenceOptions, state: TransactionState, rng: Rng) -> Coro[None]:
    """Apply options to a sequence. `(("restart", None),)` takes it back to its start."""
    options, old = dict(changes), (yield from require_sequence(name, Schema(caching=False), state.transaction))
    sequence = _with_options(old, options)
    state.put_back(sequence_counter(old))  # A statement that has called this code may go on drawing.
    state.statement.sequence_changes += 1
    if "restart" in options:
        _drop_counter(old, state)
        state.transaction.delete(sequence_counter_key(old.counter_id))  # No draw may overlap the commit (rule N12).
        sequence = replace(sequence, counter_id=new_counter_id(rng))
    elif sequence.start != old.start and old.restart is None:  # START alone does not move the sequence.
        sequence = replace(sequence, restart=old.start)
    if "owner" in options:
        sequence = yield from _set_owner(sequence, options["owner"], state, rng)
    if "name" in options:
        yield from _require_unused(options["name"], state)
        yield from _replace_in_columns(name, options["name"], state, rng)
        yield from follow_rename(name, options["name"], state.transaction, rng)
        state.transaction.delete(sequence_key(name))
        sequence = replace(sequence, name=options["name"])
        state.undo.append(Effect.WRITES, state.statement.sequence_renames, (name, sequence.name))
    put_sequence(sequence, state.transaction, rng)


def _set_owner(sequence: Sequence, owner: ast.Column | None, state: TransactionState, rng: Rng) -> Coro[Sequence]:
    """Make a column, or none, the owner with which the sequence is dropped."""
    transaction = state.transaction
    for table in (yield from _tables_using(sequence.name, transaction)) if sequence.owner_id else ():
        for position, column in enumerate(table.columns):
            if column.sequence == sequence.name:
                _require_detachable(table, column)
                put_table(_with_column(table, position, sequence=""), transaction, rng)
    if owner is None:
        return replace(sequence, owner_id=0)
    schema = Schema(caching=False)
    new_owner = yield from schema.table(transaction, (yield from state.find_name(schema, RELATIONS, owner.table)))
    if new_owner is None:
        raise SqlError("42P01", f"table {owner.table} does not exist", owner.location)
    if schema_of(new_owner.name) != schema_of(sequence.name):
        raise SqlError("55000", "sequence must be in same schema as table it is linked to", owner.location)
    position = column_position(new_owner, owner)
    if other := new_owner.columns[position].sequence:
        message, hint = (
            f"column {owner.name} already owns sequence {other}",
            f"run ALTER SEQUENCE {other} OWNED BY NONE",
        )
        raise SqlError("0A000", message, owner.location, hint)
    put_table(_with_column(new_owner, position, sequence=sequence.name), transaction, rng)
    return replace(sequence, owner_id=new_owner.id)


def _tables_using(name: str, transaction: KvTransaction) -> Coro[list[Table]]:
    """Return the tables that have a column which owns the sequence or draws from it."""
    return find_by_term(transaction, TABLES, used_sequences, name)


def _with_column(table: Table, position: int, **changes: Any) -> Table:
    columns = table.columns
    return replace(
        table, columns=(*columns[:position], replace(columns[position], **changes), *columns[position + 1 :])
    )


def _require_detachable(table: Table, column: Column) -> None:
    if column.identity or column.autoincrement:
        message = f"sequence {column.sequence} is a part of column {column.name} of table {table.name}"
        raise SqlError("2BP01", message, hint="drop the column or its identity instead")


def _replace_in_columns(
    name: str, new_name: str, state: TransactionState, rng: Rng, cascade: bool = True
) -> Coro[None]:
    """Make the columns that own or draw from a sequence use `new_name`, or nothing if that is empty. Raises 2BP01."""
    for table in (yield from _tables_using(name, state.transaction)):
        changed = table
        for position, column in enumerate(table.columns):
            if column.sequence == name:
                if not new_name:
                    _require_detachable(table, column)
                changed = _with_column(changed, position, sequence=new_name)
            if column.default_text and default_sequence(column) == name:
                if not cascade:
                    message = f"the default of column {column.name} of table {table.name} uses sequence {name}"
                    raise SqlError("2BP01", message, hint="use DROP SEQUENCE … CASCADE to drop that default too")
                changed = _with_column(changed, position, default_text=new_name and nextval_text(new_name))
        if changed is not table:
            put_table(changed, state.transaction, rng)


def drop_sequences(statement: ast.DropSequence, state: TransactionState, rng: Rng) -> Coro[None]:
    """Execute DROP SEQUENCE. Raises 42P01 or 2BP01."""
    for each in statement.names:
        if not statement.if_exists or (yield from Schema(caching=False).sequence(state.transaction, each.name)):
            yield from drop_sequence(each.name, statement.cascade, state, rng)
        else:
            state.session.notify(f'sequence "{each.name}" does not exist, skipping')


def drop_sequence(name: str, cascade: bool, state: TransactionState, rng: Rng) -> Coro[None]:
    """Drop a sequence. To drop it with its owner, remove the owner from the catalog first. Raises 42P01 or 2BP01."""
    sequence = yield from require_sequence(name, Schema(caching=False), state.transaction)
    yield from _replace_in_columns(name, "", state, rng, cascade)
    yield from release_literals(name, cascade, state.transaction, rng)
    state.transaction.delete(sequence_key(name))
    _drop_counter(sequence, state)
    bump_catalog_version(state.transaction, rng)


def _drop_counter(sequence: Sequence, state: TransactionState) -> None:
    mark_dropped(sequence_counter_key(sequence.counter_id), state.transaction)
    state.schedule(needs_cleanup=True)
