"""Every constant of floor 1, with its unit in its name; relations between them are asserted here.

Owns numbers only. Later floors keep theirs in ranges/base/config.py and txn/protocol/config.py. Read next: node/raftstore/store.py.
"""

from dataclasses import dataclass
from typing import Final

from argosy.node.raft.config import RaftSettings

PD_GROUP_ID: Final = 0  # the one that all others need: it waits for none of them
FRAME_BYTES_MAX: Final = 8 << 20  # one frame, header apart; the largest entry fits with room
ENTRY_BYTES_MAX: Final = 7 << 20  # of a command; with an entry that no frame holds its group could never go on
ENTRIES_PER_APPEND_MAX: Final = 1024
INBOX_REQUESTS_MAX: Final = 20_000  # per node; beyond it: Busy
PARKED_REQUESTS_MAX: Final = 10_000  # per group; beyond it: Busy
# keys that a step looks at for long queries; those that are left wait for the next step
KEYS_SCANNED_PER_STEP: Final = 4_096
DEFERRED_QUERIES_MAX: Final = 32  # queries that wait for that, per node; beyond it: Busy
OUTBOX_BYTES_MAX: Final = 32 << 20  # per link; beyond it the link is full (node/transport/transport.py)
# Admission control for clients (node/admission/requests.py). A request counts for its bytes plus a fixed cost, so a node works
# on at most 2,048 small requests or 8 of the largest values at one time.
ADMITTED_BYTES_MAX: Final = 8 << 20
REQUEST_COST_BYTES: Final = 4 << 10
# The budget for unsent replies (node/replica/reply_budget.py): per connection, and the two limits for the whole node.
REPLY_BYTES_PER_CONNECTION_MAX: Final = 8 << 20
REPLY_BYTES_SOFT_MAX: Final = 32 << 20
REPLY_BYTES_HARD_MAX: Final = 96 << 20
MEMTABLE_BYTES_MAX: Final = 512 << 20
MEMTABLE_ROWS_MAX: Final = 1_000_000
# At this load the overlay is flushed without waiting for the writer's timer, which large values would outrun.
FLUSH_LOAD: Final = 0.125
FLUSH_RETRY_SECONDS: Final = 0.5
# A leader rejects commands of this size from this load on. That leaves room for small writes beside a flood of large
# ones, whose bytes the Raft log also holds.
LARGE_COMMAND_BYTES: Final = 64 << 10
LARGE_COMMAND_LOAD_MAX: Final = 0.3
FOLLOWER_LOAD_MAX: Final = 2.0  # times as much; leaders take none from 1 on, so this is a disk slower than theirs
SNAPSHOT_CHUNK_BYTES: Final = 1 << 20
SNAPSHOT_CHUNKS_IN_FLIGHT: Final = 2  # sent before the follower's node has answered for those before them
# from one node to another: while the rows of one become durable, the next ones travel
CONCURRENT_SNAPSHOTS_MAX: Final = 2
SNAPSHOT_POLL_SECONDS: Final = 0.05  # between two looks whether they are
LOG_RETAINED_ENTRIES: Final = 20_000  # per group, of what the state holds already, for followers that lag
LOG_RETAINED_BYTES: Final = 16 << 20  # likewise; whoever lags by more gets a snapshot
# as much, for one whose node runs: what is written while its snapshot travels follows that
LIVE_FOLLOWER_RETENTION_FACTOR: Final = 4
NODE_RETENTION_FACTOR: Final = 32  # as much, in all groups that a node leads, and again for those whose nodes run
SMALL_LOG_BYTES: Final = 4 << 10  # of a log that does not count: after a death thousands hold a leader's first entry
HANDSHAKE_TIMEOUT_SECONDS: Final = 5.0
# After this time, requests stop waiting for a dial and go through a third node, and the dial may be repeated.
DIAL_SLOW_SECONDS: Final = 0.5
SEND_STALL_SECONDS: Final = 5.0  # for which a full link may take nothing
PENDING_HANDSHAKES_MAX: Final = 256
REQUEST_TIMEOUT_SECONDS: Final = 10.0
LEADER_WAIT_SECONDS: Final = 0.4  # for which a replica that knows no leader keeps a query: half as long as most wait
BATCH_WAIT_SECONDS: Final = 0.01  # for which commands wait for those before them; far replicas take longer
BATCH_WAIT_FRACTION: Final = 0.5  # of the time that those before took: so long commands wait for their senders' next
FREE_BYTES_MIN: Final = 64 << 20  # free on a disk; with less, and less than an eighth of it, no commands are taken
DISK_SPACE_POLL_SECONDS: Final = 1.0
# without the journal's answer, before that is told; leaders have stepped down by then
DISK_STALL_WARNING_SECONDS: Final = 3.0
DISK_FULL_RETRY_SECONDS: Final = 1.0  # after a write that a full disk refused
EXPORT_RETRY_SECONDS: Final = 5.0  # after a dump for which there was no room
# from one chunk of a snapshot to the next; then what has come is forgotten
SNAPSHOT_CHUNK_TIMEOUT_SECONDS: Final = 20.0
DRAIN_TIMEOUT_SECONDS: Final = 5.0  # at most, for what a node leads to be led elsewhere before it stops
DRAIN_POLL_SECONDS: Final = 0.02
LEADER_DRAIN_RETRY_SECONDS: Final = 30.0  # between two tries to hand a group to a node that may have room


@dataclass(frozen=True, slots=True)
class NodeSettings:
    """What one node may be told differently; seconds unless the name says otherwise."""

    heartbeat_seconds: float = 0.1
    election_seconds_min: float = 0.6  # then + up to the same again, by chance
    support_seconds: float = 0.7  # D of node/liveness/support.py
    support_interval_seconds: float = 0.2
    clock_rate_error: float = 0.001  # ρ of node/liveness/support.py
    leases: bool = True
    deferred_apply_bytes: int = 2048  # applying more takes a millisecond: what a step persists leaves before that
    entries_per_append_max: int = ENTRIES_PER_APPEND_MAX
    log_retained_entries: int = LOG_RETAINED_ENTRIES
    scrub_seconds: float = 3600.0  # between two passes of the background scrub (node/raftstore/scrub.py)


assert ENTRY_BYTES_MAX < FRAME_BYTES_MAX
assert RaftSettings().append_bytes_max < FRAME_BYTES_MAX
assert 8 * SNAPSHOT_CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES < OUTBOX_BYTES_MAX, "several snapshots share a link"
