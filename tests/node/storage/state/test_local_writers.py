"""Tests of the writer that commits in the node's own thread."""

import sys

import pytest

from argosy.node.protocol.events import StateFlushed
from argosy.node.storage.state import local_writers, store
from tests.node.support.full_disk import disk_full


@pytest.mark.linux
def test_a_blocked_commit_runs_once_after_the_process_has_failed_to_start(tmp_path, monkeypatch):
    monkeypatch.setattr(store, "DISK_FULL_RETRY_SECONDS", 0.0)
    value = bytes(1_000_000)
    state = store.StateStore(tmp_path / "state", print, local_writers.InlineWriter)
    monkeypatch.setattr(sys, "executable", "/nonexistent/python")
    try:
        state.put(b"key", b"", value)
        state.commit_batch(1, 7, b"replica")
        state.flush()
        with disk_full(500_000):
            assert state.pump() == [] and state.space.write_error
            monkeypatch.setattr(local_writers, "INLINE_BYTES_MAX", 0)
            assert state.pump() == [] and state.pump() == []
        assert state.pump() == [StateFlushed(((1, 7),))]
        assert state.get(b"key", b"") == value
    finally:
        state.close(flush=False)
