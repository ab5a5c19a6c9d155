"""Every constant of the placement driver, with its unit in its name; relations between them are asserted here.

Owns numbers only. What people may change is in `Rules` (ranges/placement/protocol/messages.py). Read next:
ranges/placement/scheduler/policy.py.
"""

from argosy.node.base.config import OUTBOX_BYTES_MAX, SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_IN_FLIGHT
from argosy.ranges.base.config import LOAD_SAMPLING_SECONDS

# Messages
TIMESTAMPS_PER_REQUEST_MAX = 65_536
RANGES_PER_LOOKUP_MAX = 1_000
RANGES_PER_HEARTBEAT_MAX = 500  # some 100 bytes each; taking them in holds the loop for less than 50 ms
ADDRESS_CHARACTERS_MAX = 256
REASON_CHARACTERS_MAX = 512
LABELS_MAX = 16
JOIN_TOKEN_BYTES = 16

# Oracle
WINDOW_TIMESTAMPS = 1 << 20  # a leader's window; a change of leader wastes at most two of 2**28 such
WINDOW_TIMESTAMPS_MAX = 1 << 24  # one command extends the ceiling by no more
EXTEND_TIMEOUT_SECONDS = 2.0  # the leader's own command, before it is tried again

# Reports
NODE_HEARTBEAT_SECONDS = 0.5
NODE_HEARTBEAT_TIMEOUT_SECONDS = 2.0  # for an answer, before the same changes are told again
REPORT_CHANGE_FRACTION = 0.125  # a size or load is told again when it has moved by this share
REPORTED_LOAD_MIN = 20  # requests a second; a load is told when it moves by more, and counts as none up to it
LOAD_AVERAGE_SECONDS = 5.0  # a load is a mean over about so long, the later seconds counting for more
REPLACED_SHOWN_MAX = 20  # damaged replicas that the status still names after their removal
LEADER_STALL_SECONDS = 2.0  # a leader that was not stepped for so long cannot tell who was silent
# A link counts as broken when one node has lacked it for this long while the other node kept reporting.
BROKEN_LINK_SECONDS = 1.5

# Policy
SCHEDULE_INTERVAL_SECONDS = 1.0
OPERATOR_BUDGET = 32  # for ranges that are being changed at the same time
LIGHT_RANGE_BYTES = 256 << 10  # a range of at most so much takes 1 of the room: its snapshot leaves all at once
HEAVY_RANGE_COST = 4  # of the room, for any other range
SUSPECT_SECONDS = 3.0  # nothing moves to a node that was silent for so long
SCATTER_WIDTH = 8  # other nodes that share a group with a node (copysets); a wish, not a bound
PAIRS_COMPARED_MAX = 32  # pairs of nodes compared before a decision gives up on spreading replicas
LEADER_TRANSFERS_MAX = 32
REPLICA_TOLERANCE_PERCENT = 5  # two nodes' replicas differ by more than this, of the mean, before any moves
LEADER_TOLERANCE_PERCENT = 10
# of `split_bytes` or its size: after so much change one that no key divides is looked at again
UNSPLITTABLE_RECHECK_FRACTION = 0.5
MERGE_IDLE_SECONDS = 600.0  # a range that was not split, written to or met for so long may merge
MERGE_BUDGET = 1
LOAD_SPLIT_BUDGET = 2  # begun in one decision; splits by load: each watches its range for some seconds first

# Plans
PLAN_OPERATORS_PER_STEP = 100  # of a plan in one go; some 50 µs each, so the loop is held for about 5 ms
PLAN_PAUSE_SECONDS = 0.002  # then others have their turn
BLOCKED_SHOWN_MAX = 20

# Driver
COMMAND_TIMEOUT_SECONDS = 10.0  # for one order to a group's leader
CATCH_UP_SECONDS = 120.0
CATCH_UP_BYTES_PER_SECOND = 1 << 20  # a large range may take longer: whoever copies more slowly is given up
CATCH_UP_SHORT_SECONDS = 15.0  # then another node is tried, if there is one
FAST_CATCH_UP_SECONDS = 5.0  # who took a small replica in so little time is not to blame
FAST_NODE_EXPIRY_SECONDS = 60.0  # for so long, if another one is late: its range, or who sends it, is slow
SLOW_NODE_EXPIRY_SECONDS = 300.0  # for so long after that a node is the last to be chosen, and then waited for
CATCH_UP_ENTRIES = 64  # a learner this near to the end becomes a voter
LEARNER_SUSPECT_SECONDS = 5.0  # a learner's node that is silent for longer will not catch up
POLL_SECONDS = 0.25
COMMAND_ATTEMPTS = 8  # with ASK_SECONDS between them
FREEZE_TIMEOUT_SECONDS = 4.0  # a range is frozen for no longer before its merge is given up
FREEZE_POLL_SECONDS = 0.1
DURABLE_TIMEOUT_SECONDS = 1.0  # for a node to say what it holds
LOAD_SPLIT_KEY_ATTEMPTS = 40  # with ASK_SECONDS between them: where a range's load is to be split
SPLIT_KEY_ATTEMPTS = 1_000  # steps of a range's walk to its middle
SPLIT_KEY_PAUSE_SECONDS = 0.01  # between them; about as long as one takes, so that others have their turn
COOLDOWN_SECONDS = 3.0  # a range is left alone after an order, so that reports of it have come
FAILURE_COOLDOWN_SECONDS = 10.0

assert LOAD_SPLIT_KEY_ATTEMPTS * POLL_SECONDS > 2 * LOAD_SAMPLING_SECONDS, (
    "a change of leader while a range is watched costs no try"
)
assert WINDOW_TIMESTAMPS > 4 * TIMESTAMPS_PER_REQUEST_MAX, "a window serves several requests before it must be extended"
assert WINDOW_TIMESTAMPS < WINDOW_TIMESTAMPS_MAX, "a leader may always extend by a whole window"
assert OPERATOR_BUDGET * LIGHT_RANGE_BYTES < OUTBOX_BYTES_MAX, "the snapshots of light ranges share a link"
assert OPERATOR_BUDGET // HEAVY_RANGE_COST * SNAPSHOT_CHUNKS_IN_FLIGHT * SNAPSHOT_CHUNK_BYTES < OUTBOX_BYTES_MAX, (
    "and those of heavy ones"
)
assert LEADER_STALL_SECONDS > 2 * NODE_HEARTBEAT_SECONDS, "a node's own reports step it more often than that"
assert MERGE_IDLE_SECONDS > 10 * FAILURE_COOLDOWN_SECONDS, "a fresh split is not merged back at once"
assert FREEZE_TIMEOUT_SECONDS > 10 * FREEZE_POLL_SECONDS, "a freeze has time to become durable"
assert COOLDOWN_SECONDS > NODE_HEARTBEAT_SECONDS + NODE_HEARTBEAT_TIMEOUT_SECONDS, (
    "an order's effects are reported while its range rests"
)
