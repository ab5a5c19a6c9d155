"""Reading all tables, views and sequences from one snapshot."""

from collections.abc import Iterable
from dataclasses import dataclass, field

from argosy.node.base.coroutine import Coro
from argosy.sql.base.system.qualified import is_temporary
from argosy.sql.storage.catalog import Sequence, Table, View, all_sequences, all_tables, all_views
from argosy.txn.client.transaction import KvTransaction


@dataclass(frozen=True, slots=True)
class Catalog:
    """All objects of a database, each kind by name and in the order of the names."""

    tables: dict[str, Table] = field(default_factory=dict)
    views: dict[str, View] = field(default_factory=dict)
    sequences: dict[str, Sequence] = field(default_factory=dict)

    def find(self, name: str) -> Table | View | Sequence | None:
        """Return the object with this name, or None."""
        return self.tables.get(name) or self.views.get(name) or self.sequences.get(name)

    @property
    def names(self) -> list[str]:
        """The names of all tables, then of all views, then of all sequences."""
        return [*self.tables, *self.views, *self.sequences]

    def in_dependency_order(self, names: Iterable[str]) -> list[View]:
        """Return the views among `names`, each after those that it reads."""
        waiting = {name: self.views[name] for name in names if name in self.views}
        ordered: list[View] = []
        while ready := [each for each in waiting.values() if waiting.keys().isdisjoint(each.dependencies)]:
            ordered += [waiting.pop(each.name) for each in ready]
        return ordered


def read_catalog(transaction: KvTransaction) -> Coro[Catalog]:
    """Return the catalog as `transaction` sees it, without temporary objects."""
    return Catalog(
        {each.name: each for each in (yield from all_tables(transaction)) if not is_temporary(each.name)},
        {each.name: each for each in (yield from all_views(transaction)) if not is_temporary(each.name)},
        {each.name: each for each in (yield from all_sequences(transaction)) if not is_temporary(each.name)},
    )
