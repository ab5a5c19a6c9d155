"""Helpers that apply entries to a state store, read it back and wait for its events."""

import select
from typing import Any

from argosy.node.protocol.events import DiskFailed
from argosy.node.storage.state.store import StateStore

FULL_SPAN = (b"", b"\xff")


def wait_for(state: StateStore, kind: type, count: int = 1) -> list[Any]:
    """Pump the store whenever its descriptors are ready, as a driver does, until `count` events of `kind` arrive."""
    events = state.pump()
    while sum(isinstance(event, kind) for event in events) < count:
        assert not any(isinstance(event, DiskFailed) for event in events), events
        writable = [state.write_fileno()] if state.wants_write() else []
        select.select(state.filenos(), writable, [])
        events += state.pump()
    return events


def no_inline_export(*_: object) -> None:
    """Replace `export_inline`, so that every snapshot counts as large and a child process exports it."""


def first_of_each(rows: list[tuple[bytes, bytes, bytes]]) -> list[tuple[bytes, bytes, bytes]]:
    """Return the first row of each prefix among ascending rows."""
    return sorted({row[0]: row for row in reversed(rows)}.values())


def scan_all(state: StateStore) -> list[tuple[bytes, bytes, bytes]]:
    rows = list(state.scan(*FULL_SPAN))
    assert list(state.first_rows(*FULL_SPAN)) == first_of_each(rows)
    assert list(state.first_rows(*FULL_SPAN, reverse=True)) == first_of_each(rows)[::-1]
    return rows


def apply_entry(state: StateStore, index: int, replica_state: bytes | None = None, group_id: int = 1) -> None:
    """Apply the batch of one entry, which replaces one row, adds one and deletes one."""
    state.put(b"last", b"\1", b"%d" % index)
    state.put(b"all", b"%3d" % index, b"%d" % index)
    state.delete(b"all", b"%3d" % (index - 3))
    state.commit_batch(group_id, index, replica_state)


def expected_rows(index: int) -> list[tuple[bytes, bytes, bytes]]:
    kept = range(max(index - 2, 1), index + 1)
    return [(b"all", b"%3d" % each, b"%d" % each) for each in kept] + [(b"last", b"\1", b"%d" % index)] * (index > 0)
