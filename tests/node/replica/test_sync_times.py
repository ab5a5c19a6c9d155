"""The sync times by which a disk is judged (rule SN1)."""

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
    assert (batcher.take_sync_seconds() > SLOW_SYNC_SECONDS) == is_slow
    batcher.on_synced(record.sequence)
    assert (batcher.take_sync_seconds() > SLOW_SYNC_SECONDS) == is_slow
