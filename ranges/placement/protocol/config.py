"""Constants of the placement driver. Values that users can change are in `ClusterSettings`."""

from argosy.node.base.config import OUTBOX_BYTES_MAX, SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_IN_FLIGHT
from argosy.ranges.base.config import LOAD_SAMPLING_SECONDS

# Messages
TIMESTAMPS_PER_REQUEST_MAX = 65_536
RANGES_PER_LOOKUP_MAX = 1_000
RANGES_PER_HEARTBEAT_MAX = 500  # about 100 bytes each; processing them blocks the loop for under 50 ms
ADDRESS_CHARACTERS_MAX = 256
REASON_CHARACTERS_MAX = 512
LABELS_MAX = 16
JOIN_TOKEN_BYTES = 16

# Timestamp oracle
WINDOW_TIMESTAMPS = 1 << 20  # There is room for 2**28 windows of this size, and a leader change wastes at most two.
WINDOW_TIMESTAMPS_MAX = 1 << 24  # the largest extension by one command
EXTEND_TIMEOUT_SECONDS = 2.0  # before the leader proposes the extension again

# Heartbeats
NODE_HEARTBEAT_SECONDS = 0.5
NODE_HEARTBEAT_TIMEOUT_SECONDS = 2.0  # before the same changes are sent again
REPORT_CHANGE_FRACTION = 0.125  # a size or load is reported again after changing by this fraction
# In requests per second. A load up to this counts as zero, and only a larger change is reported.
REPORTED_LOAD_MIN = 20
LOAD_AVERAGE_SECONDS = 5.0  # time constant of the load's exponential moving average
REPLACED_SHOWN_MAX = 20  # damaged replicas that the status still lists after their removal
LEADER_STALL_SECONDS = 2.0  # a leader that was not stepped for this long restarts its silence clocks
# A link counts as broken when one node has lacked it for this long while the other node kept reporting.
BROKEN_LINK_SECONDS = 1.5

# Scheduler
SCHEDULE_INTERVAL_SECONDS = 1.0
# The total cost of concurrent operators. Replacing a node with 1,000 small ranges took over four minutes with 8
# concurrent moves (and an export process for each snapshot), and takes one minute with 32.
OPERATOR_BUDGET = 32
LIGHT_RANGE_BYTES = 256 << 10  # a range up to this size costs 1, because its snapshot is sent at once
HEAVY_RANGE_COST = 4  # the cost of any other range
SUSPECT_SECONDS = 3.0  # nothing is moved to a node that has been silent for this long
SCATTER_WIDTH = 8  # soft limit on the other nodes with which a node shares groups (copysets)
PAIRS_COMPARED_MAX = 32  # node pairs examined before a scheduling round stops balancing replicas
LEADER_TRANSFERS_MAX = 32
REPLICA_TOLERANCE_PERCENT = 5  # replicas move if two nodes differ by more than this share of the mean
LEADER_TOLERANCE_PERCENT = 10
# An unsplittable range is examined again after its size has changed by this fraction of that size or of `split_bytes`,
# whichever is smaller.
UNSPLITTABLE_RECHECK_FRACTION = 0.5
MERGE_IDLE_SECONDS = 600.0  # a range may merge after this long without splits, writes or load
MERGE_BUDGET = 1
LOAD_SPLIT_BUDGET = 2  # per scheduling round; small, because each load split first samples for seconds

# Drain and decommission plans
PLAN_OPERATORS_PER_STEP = 100  # about 50 µs each, so a step blocks the loop for about 5 ms
PLAN_PAUSE_SECONDS = 0.002  # between steps, to let other work run
BLOCKED_SHOWN_MAX = 20

# Controller
COMMAND_TIMEOUT_SECONDS = 10.0  # for one command to a group's leader
CATCH_UP_SECONDS = 120.0
CATCH_UP_BYTES_PER_SECOND = 1 << 20  # the catch-up timeout grows with the range's size at this rate
CATCH_UP_SHORT_SECONDS = 15.0  # the timeout if another node could take the replica instead
FAST_CATCH_UP_SECONDS = 5.0  # a node that catches up within this time counts as fast
# For this long, a late catch-up on a fast node is attributed to the range or its sender, not to the node.
FAST_NODE_EXPIRY_SECONDS = 60.0
SLOW_NODE_EXPIRY_SECONDS = 300.0  # for this long a slow node is chosen last, and gets the long timeout
CATCH_UP_ENTRIES = 64  # a learner this close to the end of the log is promoted
LEARNER_SUSPECT_SECONDS = 5.0  # a learner is abandoned if its node is silent for longer
POLL_SECONDS = 0.25
COMMAND_ATTEMPTS = 8  # POLL_SECONDS apart
FREEZE_TIMEOUT_SECONDS = 4.0  # a merge is aborted if its freeze is not durable everywhere by then
FREEZE_POLL_SECONDS = 0.1
DURABLE_TIMEOUT_SECONDS = 1.0  # for a replica to answer GetDurableState
LOAD_SPLIT_KEY_ATTEMPTS = 40  # polls for a load split key, POLL_SECONDS apart
SPLIT_KEY_ATTEMPTS = 1_000  # steps of the scan for a size split key
SPLIT_KEY_PAUSE_SECONDS = 0.01  # between steps; about the length of one, to let other work run
COOLDOWN_SECONDS = 3.0  # after an operator, so that heartbeats report its effect before the next one
FAILURE_COOLDOWN_SECONDS = 10.0

assert LOAD_SPLIT_KEY_ATTEMPTS * POLL_SECONDS > 2 * LOAD_SAMPLING_SECONDS, (
    "polling must outlast a second sampling period after a leader change"
)
assert WINDOW_TIMESTAMPS > 4 * TIMESTAMPS_PER_REQUEST_MAX, "a window must serve several requests before it is extended"
assert WINDOW_TIMESTAMPS < WINDOW_TIMESTAMPS_MAX, "a leader must be able to extend by a whole window"
assert OPERATOR_BUDGET * LIGHT_RANGE_BYTES < OUTBOX_BYTES_MAX, (
    "concurrent snapshots of light ranges must fit in one outbox"
)
assert OPERATOR_BUDGET // HEAVY_RANGE_COST * SNAPSHOT_CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES < OUTBOX_BYTES_MAX, (
    "concurrent snapshots of heavy ranges must fit in one outbox"
)
assert LEADER_STALL_SECONDS > 2 * NODE_HEARTBEAT_SECONDS, "the leader's own heartbeats must prevent false stalls"
assert MERGE_IDLE_SECONDS > 10 * FAILURE_COOLDOWN_SECONDS, "a new split must not be merged back at once"
assert FREEZE_TIMEOUT_SECONDS > 10 * FREEZE_POLL_SECONDS, "a freeze must have time to become durable"
assert COOLDOWN_SECONDS > NODE_HEARTBEAT_SECONDS + NODE_HEARTBEAT_TIMEOUT_SECONDS, (
    "an operator's effects must be reported during its cooldown"
)
