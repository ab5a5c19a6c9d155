"""The changes of a table's descriptor that leave the work of an open transaction valid."""

from dataclasses import replace

from argosy.sql.base.datatypes.builtin.enums import Enumeration
from argosy.sql.base.datatypes.definition import DataType, UserType
from argosy.sql.base.datatypes.user_types import nested_types, with_type
from argosy.sql.storage.descriptors import Column, ForeignKey, Table


def keeps_writes_valid(old: Table, new: Table) -> bool:
    """Return whether all that was read and written under `old` is also right under `new`.

    That holds for new comments, for new labels of enum types, for constraints that were validated, and for indexes
    whose backfill has ended, since writers have observed those constraints and indexes all along.
    """
    return _essentials(old) == _essentials(_without_new_labels(new, old))


def keeps_reads_valid(old: Table, new: Table) -> bool:
    """Return whether all that was read under `old` is also right under `new`, which may have further indexes."""
    readable = tuple(each for each in old.indexes if not each.building)
    ids = {each.id for each in readable}
    kept = tuple(each for each in new.indexes if each.id in ids)
    return keeps_writes_valid(
        replace(old, indexes=readable), replace(new, indexes=kept, next_index_id=old.next_index_id)
    )


def without_records(table: Table) -> Table:
    """Return a table without the fields that a check of its indexes changes."""
    return replace(table, indexes=tuple(replace(each, host_data=(), has_long_decimals=False) for each in table.indexes))


def as_enforced(key: ForeignKey) -> ForeignKey:
    """Return a foreign key without the fields that no write depends on."""
    return replace(key, comment="", validated=True)


def _essentials(table: Table) -> Table:
    return replace(
        table,
        comment="",
        primary_key_comment="",
        columns=tuple(replace(each, comment="") for each in table.columns),
        indexes=tuple(replace(each, comment="", building=False) for each in table.indexes),
        checks=tuple(replace(each, comment="", validated=True) for each in table.checks),
        foreign_keys=tuple(map(as_enforced, table.foreign_keys)),
        triggers=tuple(replace(each, comment="") for each in table.triggers),
    )


def _without_new_labels(new: Table, old: Table) -> Table:
    types = (each for column in old.columns for each in nested_types(column.full_type.declared))
    old_labels = {each.id: set(each.labels or ()) for each in types if isinstance(each, Enumeration)}

    def narrow(kind: UserType) -> DataType | None:
        if not isinstance(kind, Enumeration) or kind.id not in old_labels:
            return None
        return replace(kind, labels=tuple(each for each in kind.labels or () if each in old_labels[kind.id]))

    def narrow_column(column: Column) -> Column:
        return replace(column, declared=with_type(column.declared, narrow), domain=with_type(column.domain, narrow))

    return replace(new, columns=tuple(map(narrow_column, new.columns)))
