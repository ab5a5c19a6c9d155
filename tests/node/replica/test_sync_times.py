"""The sync times by which a disk is judged."""

from unittest.mock import Mock

import pytest

from argosy.node.protocol.events import GroupRecord
from argosy.node.raft.messages import Entry
from argosy.node.replica.log_writes import LogWriteBatcher
from argosy.ranges.placement.protocol.config import SLOW_SYNC_SECONDS


@pytest.mark.parametrize(("size", "seconds", "is_slow"), [(8 << 20, 0.2, False), (100, 0.2, True), (8 << 20, 2, True)])
def test_size_of_a_write_explains_only_so_much_time(size, seconds, is_slow):
    store = Mock(now=0.0)
    batcher = LogWriteBatcher(store)
    batcher.batch.append(GroupRecord(1, entries=[Entry(1, 0, bytes(size))]))
    record = batcher.pop_record()
    store.now = seconds
    assert (batcher.take_sync_time().unexplained > SLOW_SYNC_SECONDS) == is_slow
    batcher.on_synced(record.sequence)
    assert (batcher.take_sync_time().unexplained > SLOW_SYNC_SECONDS) == is_slow
    assert batcher.take_sync_time().measured == seconds


@pytest.mark.parametrize(("synced", "is_slow"), [(1, True), (4, False)])
def test_records_that_still_wait_explain_no_part_of_a_sync(synced, is_slow):
    store = Mock(now=0.0)
    batcher = LogWriteBatcher(store)
    for _ in range(4):
        batcher.batch.append(GroupRecord(1, entries=[Entry(1, 0, bytes(2 << 20))]))
        batcher.pop_record()
    store.now = 0.5
    for sequence in range(1, synced + 1):
        batcher.on_synced(sequence)
    assert (batcher.take_sync_time().unexplained > SLOW_SYNC_SECONDS) == is_slow
