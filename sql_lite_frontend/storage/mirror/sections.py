"""Immutable copies of the catalog's keys under one prefix. Successive versions share what has not changed."""

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import Generic, NamedTuple, TypeVar

from argosy.sql.base.datatypes.builtin.enums import EnumType
from argosy.sql.base.datatypes.user_types import TypeDescriptor
from argosy.sql.storage import key_encoding as keys
from argosy.sql.storage.descriptors import Namespace, Sequence, View
from argosy.sql.storage.routines import Overloads
from argosy.txn.access.privileges import Record, decode_record
lazy from argosy.sql.storage.descriptor_encoding import decode_descriptor, decode_table

T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
# The definition of an index: it returns the terms under which a descriptor is found. The function's identity names
# the index, so it must be defined at the top level of a module.
Terms = Callable[[T], Iterable[Hashable]]
RECENT_KEYS_MAX = 32
INDEXED_CHANGES_MAX = 256  # After more changes at once, the indexes are built again on demand, which can be paced.


@dataclass(frozen=True, eq=False)
class Kind(Generic[T_co]):
    """A kind of catalog key. `decode` takes a key and its value."""

    prefix: bytes
    decode: Callable[[bytes, bytes], T_co]


class ReferenceKey(NamedTuple):
    """A key under `REFERENCES_PREFIX`. `child` is empty unless the key records a foreign key."""

    key: bytes
    child: str


def _descriptors(prefix: bytes, descriptor_class: type[T]) -> Kind[T]:
    return Kind(prefix, lambda _, stored: decode_descriptor(descriptor_class, stored))


TABLES = Kind(keys.TABLES_PREFIX, lambda _, stored: decode_table(stored))
VIEWS = _descriptors(keys.VIEWS_PREFIX, View)
SEQUENCES = _descriptors(keys.SEQUENCES_PREFIX, Sequence)
ENUMS = _descriptors(keys.ENUMS_PREFIX, EnumType)
USER_TYPES = _descriptors(keys.USER_TYPES_PREFIX, TypeDescriptor)
OVERLOADS = _descriptors(keys.ROUTINES_PREFIX, Overloads)
SCHEMAS = _descriptors(keys.NAMESPACES_PREFIX, Namespace)
EXTENSION_NAMES = Kind(keys.EXTENSIONS_PREFIX, lambda _, stored: stored.decode())
REFERENCES = Kind(keys.REFERENCES_PREFIX, lambda key, stored: ReferenceKey(key, stored.decode()))
PRIVILEGES: Kind[Record] = Kind(keys.PRIVILEGES_PREFIX, lambda _, stored: decode_record(stored))
KINDS = (TABLES, VIEWS, SEQUENCES, ENUMS, USER_TYPES, OVERLOADS, SCHEMAS, EXTENSION_NAMES, REFERENCES, PRIVILEGES)


class Entry(Generic[T_co]):
    """One value of a catalog key. It is decoded at most once."""

    def __init__(self, kind: Kind[T_co], key: bytes, stored: bytes) -> None:
        self.key = key
        self.stored = stored
        self._kind = kind
        self._terms: dict[object, tuple[Hashable, ...]] = {}

    @cached_property
    def descriptor(self) -> T_co:
        """The decoded value."""
        return self._kind.decode(self.key, self.stored)

    def terms(self, index: Terms[T_co]) -> tuple[Hashable, ...]:
        """Return the distinct terms of the entry in an index."""
        if index not in self._terms:
            self._terms[index] = tuple(dict.fromkeys(index(self.descriptor)))
        return self._terms[index]


class _Layer(Generic[T]):
    """Entries by key, where None is a deletion, with the indexes that searches have needed so far."""

    def __init__(self, entries: dict[bytes, Entry[T] | None]) -> None:
        self.entries = entries
        self.indexes: dict[Terms[T], dict[Hashable, list[Entry[T]]]] = {}

    def postings(self, index: Terms[T]) -> dict[Hashable, list[Entry[T]]]:
        """Return the entries by term."""
        if index not in self.indexes:
            postings: dict[Hashable, list[Entry[T]]] = {}
            for entry in filter(None, self.entries.values()):
                for term in entry.terms(index):
                    postings.setdefault(term, []).append(entry)
            self.indexes[index] = postings
        return self.indexes[index]

    def merged(self, recent: "_Layer[T]") -> "_Layer[T]":
        """Return a layer with the changes in `recent`, and with no deletions."""
        merged = _Layer({key: entry for key, entry in (self.entries | recent.entries).items() if entry})
        if len(recent.entries) > INDEXED_CHANGES_MAX:
            return merged
        replaced = _Layer({key: self.entries.get(key) for key in recent.entries})
        for index, old in self.indexes.items():
            postings = merged.indexes[index] = old.copy()
            added = recent.postings(index)
            for term in replaced.postings(index) | added:
                kept = [each for each in postings.pop(term, ()) if each.key not in recent.entries]
                if kept or term in added:
                    postings[term] = kept + added.get(term, [])
        return merged


class Section(Generic[T_co]):
    """All entries of one kind: a large layer that many versions share, and a small one with the changes since."""

    def __init__(self, kind: Kind[T_co]) -> None:
        self.kind = kind
        self._shared = _Layer[T_co]({})
        self._recent = _Layer[T_co]({})

    def get(self, key: bytes) -> Entry[T_co] | None:
        """Return the entry of a key, or None."""
        return (self._recent if key in self._recent.entries else self._shared).entries.get(key)

    def stored(self, key: bytes) -> bytes | None:
        """Return the value of a key, or None."""
        entry = self.get(key)
        return None if entry is None else entry.stored

    def entries(self) -> list[Entry[T_co]]:
        """Return all entries, in no particular order."""
        return list(filter(None, (self._shared.entries | self._recent.entries).values()))

    @property
    def may_have_entries(self) -> bool:
        """False if the section is known to be empty."""
        return bool(self._shared.entries or self._recent.entries)

    def has(self, index: Terms[T_co], term: Hashable) -> bool:
        """Return whether any entry has a term."""
        shared = self._shared.postings(index).get(term, ())
        return term in self._recent.postings(index) or any(each.key not in self._recent.entries for each in shared)

    def unindexed(self, index: Terms[T_co]) -> Iterator[Entry[T_co]]:
        """Yield the entries that an index lacks, and then build it. The caller can compute their terms with pauses."""
        if index not in self._shared.indexes:
            yield from filter(None, self._shared.entries.values())
            self._shared.postings(index)

    def find(self, index: Terms[T_co], term: Hashable) -> list[Entry[T_co]]:
        """Return the entries that have a term, in no particular order."""
        recent = self._recent
        found = [each for each in self._shared.postings(index).get(term, ()) if each.key not in recent.entries]
        return found + recent.postings(index).get(term, [])

    def with_values(self, values: Mapping[bytes, bytes | None]) -> "Section[T_co]":
        """Return the section in which keys have these values, where None deletes a key."""
        changes = {
            key: None if value is None else Entry(self.kind, key, value)
            for key, value in values.items()
            if value != self.stored(key)
        }
        if not changes:
            return self
        section = Section(self.kind)
        recent = _Layer(self._recent.entries | changes)
        if len(recent.entries) > RECENT_KEYS_MAX:
            section._shared = self._shared.merged(recent)
        else:
            section._shared = self._shared
            section._recent = recent
        return section
