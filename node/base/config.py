"""Constants and settings of the node layer. The assertions at the end check the relations between them.

The higher layers keep theirs in ranges/base/config.py and txn/protocol/config.py.
"""

from dataclasses import dataclass
from typing import Final

from argosy.node.raft.config import RaftSettings

PD_GROUP_ID: Final = 0  # The placement driver's group. All other groups depend on it, so it never waits behind them.
FRAME_BYTES_MAX: Final = 8 << 20  # The payload of one frame, and so the largest message of wire version 1.
# From this size on, a message is sent in fragments (node/transport/large_messages.py).
LARGE_MESSAGE_BYTES: Final = 3 << 19
MESSAGE_BYTES_MAX: Final = 40 << 20  # The reply to a watch may have the largest value twice.
LARGE_QUEUE_BYTES_MAX: Final = 64 << 20
# The limit of one command. An entry too large for a message would block its group permanently.
ENTRY_BYTES_MAX: Final = 24 << 20
INBOX_REQUESTS_MAX: Final = 20_000  # Per node. Further requests get `Busy`.
PARKED_REQUESTS_MAX: Final = 10_000  # Per group. Further requests get `Busy`.
# The keys that long queries may scan in one step. The remaining queries wait for the next step. Answering a hundred
# concurrent scans at once would stall the event loop until leases expire.
KEYS_SCANNED_PER_STEP: Final = 4_096
DEFERRED_QUERIES_MAX: Final = 32  # The queries per node that may wait for that. Further ones get `Busy`.
OUTBOX_BYTES_MAX: Final = 32 << 20  # A connection with more unsent bytes is full (node/transport/transport.py).
# Admission control for clients (node/admission/requests.py). A request counts for its bytes plus a fixed cost, so a
# node works on at most 2,048 small requests at one time. Its bytes count only up to a limit, so that one or two of the
# largest values leave room for other requests.
ADMITTED_BYTES_MAX: Final = 8 << 20
REQUEST_BYTES_COUNTED_MAX: Final = 3 << 20
REQUEST_COST_BYTES: Final = 4 << 10
# The budget for unsent replies (node/replica/reply_budget.py): per connection, and the two limits for the whole node.
REPLY_BYTES_PER_CONNECTION_MAX: Final = 8 << 20
REPLY_BYTES_SOFT_MAX: Final = 32 << 20
REPLY_BYTES_HARD_MAX: Final = 96 << 20
# Below this memory scale, a node gives up speed with large values for memory: it sends one snapshot at a time, and
# malloc keeps no large blocks.
TIGHT_SCALE: Final = 0.25
REPLY_SCALE_MIN: Final = 0.25  # A memory budget must leave room for more than one connection's replies.
# Under a memory budget, the limit for the incomplete requests of all clients (node/transport/input_budget.py).
INPUT_BYTES_MAX: Final = 256 << 20
MEMTABLE_BYTES_MAX: Final = 512 << 20
MEMTABLE_ROWS_MAX: Final = 1_000_000
# At this load the memtable is flushed without waiting for the writer's timer, which large values would outrun.
FLUSH_LOAD: Final = 0.125
FLUSH_RETRY_SECONDS: Final = 0.5
# A leader rejects commands of this size from this load on. That leaves room for small writes beside a flood of large
# ones, whose bytes the Raft log also holds.
LARGE_COMMAND_BYTES: Final = 64 << 10
LARGE_COMMAND_LOAD_MAX: Final = 0.3
# At this memtable load a node stops accepting appends. Leaders reject writes from a load of 1, so only a follower whose
# disk is slower than its leaders' reaches it.
FOLLOWER_LOAD_MAX: Final = 2.0
SNAPSHOT_CHUNK_BYTES: Final = 1 << 20
SNAPSHOT_CHUNKS_IN_FLIGHT: Final = 2  # The chunks that may be sent ahead of the receiver's acknowledgements.
# The snapshots in progress from one node to another. The next one is sent while the previous one is being synced.
CONCURRENT_SNAPSHOTS_MAX: Final = 2
SNAPSHOT_POLL_SECONDS: Final = 0.05  # The interval between checks for the acknowledgement of a sent snapshot.
# The entries and bytes that a group keeps for lagging followers after they are durable in the state store. A follower
# that lags by more gets a snapshot.
LOG_RETAINED_ENTRIES: Final = 20_000
LOG_RETAINED_BYTES: Final = 16 << 20
# The multiple of those limits for a follower on a live node, which needs the entries written while its snapshot was
# sent. The resulting 64 MiB equal a full range. With 16 MiB, a range under write load never finished catching up.
LIVE_FOLLOWER_RETENTION_FACTOR: Final = 4
# The multiple of those limits for all groups that a node leads together, counted separately for followers on live
# nodes. Without this cap of 512 MiB, one dead node would cost 16 MiB for every range that is written.
NODE_RETENTION_FACTOR: Final = 32
# Logs up to this size do not count towards the cap. After a node dies, thousands of logs hold only a new leader's first
# entry.
SMALL_LOG_BYTES: Final = 4 << 10
HANDSHAKE_TIMEOUT_SECONDS: Final = 5.0
# After this time, requests stop waiting for a dial and go through a third node, and the dial may be repeated.
DIAL_SLOW_SECONDS: Final = 0.5
# A full connection is closed when the peer has read nothing for this long. It is not closed at once, because a healthy
# peer can be sent more than OUTBOX_BYTES_MAX in one burst.
SEND_STALL_SECONDS: Final = 5.0
PENDING_HANDSHAKES_MAX: Final = 256
REQUEST_TIMEOUT_SECONDS: Final = 10.0
# How long a replica without a leader holds a query, so that clients need not poll during an election. This is half of
# the usual request timeout.
LEADER_WAIT_SECONDS: Final = 0.4
# The longest wait of a command for the previous batch. Replication to distant replicas takes longer.
BATCH_WAIT_SECONDS: Final = 0.01
# How long to wait for follow-up commands, as a fraction of the previous batch's latency.
BATCH_WAIT_FRACTION: Final = 0.5
# How long a command that no one waits for is held, in case another one comes with which it can be replicated.
RIDE_WAIT_SECONDS: Final = 0.01
# The free disk space below which commands are rejected. On a small disk the limit is an eighth of its size.
FREE_BYTES_MIN: Final = 64 << 20
DISK_SPACE_POLL_SECONDS: Final = 1.0
# A log write that takes this long is reported. Leaders have stepped down by then.
DISK_STALL_WARNING_SECONDS: Final = 3.0
DISK_STALL_TEXT: Final = "its disk has not responded"  # Any other reason for rejecting writes is a full disk.
DISK_FULL_RETRY_SECONDS: Final = 1.0  # The delay before retrying a write that failed on a full disk.
NO_SNAPSHOT_ROOM_TEXT: Final = "has no room for a snapshot"  # This is reported like a full disk, but writes go on.
EXPORT_RETRY_SECONDS: Final = 5.0  # The delay before retrying a snapshot export that ran out of space.
# A partly received snapshot is discarded if its next chunk takes longer than this.
SNAPSHOT_CHUNK_TIMEOUT_SECONDS: Final = 20.0
DRAIN_TIMEOUT_SECONDS: Final = 5.0  # The longest wait for leadership transfers before a node stops.
DRAIN_POLL_SECONDS: Final = 0.02
# The interval between attempts to move a leader to a node that may have disk space.
LEADER_DRAIN_RETRY_SECONDS: Final = 30.0


@dataclass(frozen=True, slots=True)
class NodeSettings(RaftSettings):
    """The settings that may differ from node to node: those of its Raft cores, and the following."""

    support_interval_seconds: float = 0.2
    short_support_seconds: float = 0.4  # The duration that a node requests from a peer that answers promptly (rule P8).
    clock_rate_error: float = 0.001  # ρ in docs/internals/replication.md#leader-leases.
    # Applying this much takes about a millisecond, so it is deferred until the step's log write has started.
    deferred_apply_bytes: int = 2048
    log_retained_entries: int = LOG_RETAINED_ENTRIES
    scrub_seconds: float = 3600.0  # The interval between passes of the background scrub (node/raftstore/scrub.py).
    # The fraction of their default sizes that the node's buffers and caches get (argosy/runtime/memory/budget.py).
    memory_scale: float = 1.0
    max_disk_bytes: int = 0  # The capacity of the state store, or 0 for that of its disk.
    # A node is saturated at the latest if it is busy for this part of the time, with so many entries in flight.
    saturated_busy: float = 0.6
    saturated_entries: float = 6.0
    is_embedded: bool = False  # The node runs inside a program, which may exit at any moment.
    listens_without_tls: bool = False


assert ENTRY_BYTES_MAX < MESSAGE_BYTES_MAX
assert RaftSettings().append_bytes_max < LARGE_MESSAGE_BYTES < FRAME_BYTES_MAX
assert 8 * SNAPSHOT_CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES < OUTBOX_BYTES_MAX, "outbox must fit eight snapshots"
