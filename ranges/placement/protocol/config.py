"""Constants of the placement driver. Values that users can change are in `ClusterSettings`."""

from argosy.node.base.config import OUTBOX_BYTES_MAX, SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_IN_FLIGHT
from argosy.ranges.base.config import LOAD_SAMPLING_SECONDS, LOAD_SAMPLING_SECONDS_MAX

# Messages
TIMESTAMPS_PER_REQUEST_MAX = 65_536
RANGES_PER_LOOKUP_MAX = 1_000
RANGES_PER_HEARTBEAT_MAX = 500  # about 100 bytes each; processing them blocks the loop for under 50 ms
ADDRESS_CHARACTERS_MAX = 256
REASON_CHARACTERS_MAX = 512
LABELS_MAX = 16
LEADER_PREFERENCES_MAX = 8
JOIN_TOKEN_BYTES = 16
# The further stores of `argosy start --cores` have this label. Its value is the node id of their machine's first store.
FIRST_STORE_LABEL = "first-store"
# A store that restarts without labels sends this one. It keeps its labels, and gains a `host` if it has none.
DEFAULT_HOST_LABEL = "default-host"

# Timestamp oracle
WINDOW_TIMESTAMPS = 1 << 20  # There is room for 2**28 windows of this size, and a leader change wastes at most two.
WINDOW_TIMESTAMPS_MAX = 1 << 24  # the largest extension by one command
EXTEND_TIMEOUT_SECONDS = 2.0  # before the leader proposes the extension again

# Timestamp relays
RELAY_WEIGHT = 4  # A relay asks the oracle about as often as this many other nodes.
RELAY_HOLD_SECONDS = 0.002  # the longest time for which an unanswered batch delays the next one
RELAY_TIMEOUT_SECONDS = 0.25  # A node waits this long for its relay,
RELAY_BYPASS_SECONDS = 2.0  # and asks the oracle directly for this long after a failure.
RELAYED_TIMESTAMPS_MAX = 1_024  # A larger request goes directly to the oracle.
RELAY_PENDING_TIMESTAMPS_MAX = TIMESTAMPS_PER_REQUEST_MAX // 2  # The other half is left for the relay's own requests.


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
PD_VOTERS_FROM_MACHINES = {0: 1, 5: 5, 9: 7}  # the placement driver's voters, unless a range has more
OPERATOR_BUDGET = 32  # the total cost of concurrent operators
BACKLOG_OPERATORS = OPERATOR_BUDGET // 2  # A round that starts this many has probably left others waiting.
LIGHT_RANGE_BYTES = 256 << 10  # a range up to this size costs 1, because its snapshot is sent at once
HEAVY_RANGE_COST = 4  # the cost of any other range
LIGHT_REPAIRS_MAX = 8  # These can run even while heavy ranges take the whole budget.
SUSPECT_SECONDS = 3.0  # nothing is moved to a node that has been silent for this long
PAIRS_COMPARED_MAX = 32  # pairs of nodes or failure domains examined before a scheduling round stops balancing
FUTILE_COMPARISONS_MAX = 1_000  # After these, a rule searches only where a range of ordinary size could move.
SOURCES_COMPARED_MAX = 3  # machines of one domain that try to move a replica to another domain
LEADER_TRANSFERS_MAX = 32
SPREAD_ATTEMPTS_MAX = 3  # transfers that are tried for one range of a kept split
LEADER_CANDIDATES = 16  # A transfer compares the neighbors of this many old ranges, and of as many new ones.
REPLICA_TOLERANCE_PERCENT = 5  # replicas move if two nodes differ by more than this share of the mean
LEADER_TOLERANCE_PERCENT = 10
# An unsplittable range is examined again after its size has changed by this fraction of that size or of `split_bytes`,
# whichever is smaller.
UNSPLITTABLE_RECHECK_FRACTION = 0.5
MERGE_IDLE_SECONDS = 600.0  # a range may merge after this long without splits, writes or load
MERGE_BUDGET = 1
LOAD_SPLIT_BUDGET = 2  # per scheduling round; small, because each load split first samples for seconds

# Teams
TEAM_BUDGET = 2 * HEAVY_RANGE_COST
TEAM_TOLERANCE_MIN = 2  # in replicas. One move changes the difference between two nodes by this much.
TEAM_MOVES_PER_RANGE_MAX = 3  # until the teams change
TEAM_WAIT_SECONDS = 3600.0  # for the return or the replacement of a dead node
TEAM_SEARCH_COST = 10  # The search for a move from one placement counts as this many comparisons.
TEAM_RECEIVERS_COMPARED = 8  # the emptiest nodes, whose teams may take a range that has no replica there
TEAM_PLACEMENTS_COMPARED_MAX = 200  # before balancing considers moves across teams
COPYSETS_COMPARED_PER_NODE = 8  # Only the most common copysets can become teams.

# Space. The fill of a node is the share of its usable space that it will soon have filled.
LOW_FILL = 0.7  # Balancing fills a node only this far,
SHED_FILL = 0.85  # it sheds replicas from here on,
REPAIR_FILL = 0.95  # and no move fills it further than this.
SHED_MARGIN = 0.05  # The receiver of a shed replica must end up this much emptier than the source was.
GROWTH_AVERAGE_SECONDS = 20.0
GROWTH_HORIZON_SECONDS = 60.0  # The fill includes the writes of this much time,
GROWTH_FILL_MAX = 0.35  # up to this share, so that a burst does not empty a node.
AMPLIFICATION_MAX = 3.0  # bytes on disk for each byte of a range
USUAL_RANGE_BYTES = 64 << 20
BYTES_TOLERANCE_PERCENT = 5  # of the mean, in each direction
ABSORB_FACTOR = 1.25  # The status warns unless this multiple of any machine's data could be rebuilt.
SNAPSHOT_RATE_MIN = 256 << 10  # With less, the receivers of concurrent snapshots could time out.
SNAPSHOT_RATE_MAX = 1 << 40

# Sick nodes
JUDGED_MACHINES_MIN = 3
ROUND_TRIPS_MAX = 16  # partners in one heartbeat
SLOW_SYNC_SECONDS = 0.05  # A delay is a symptom if it exceeds these floors,
SLOW_LINK_SECONDS = 0.075
SICK_FACTOR = 3.0  # and this multiple of the background of the median machine.
LAG_FACTOR = 2.0  # An event waits for the end of one step, and its effect for the end of the next.
DISTANCE_SECONDS_MAX = 0.4  # the longest round trip that distance explains between regions,
LOCAL_DISTANCE_SECONDS_MAX = 0.2  # and between nodes whose labels name no different regions
CONFIRM_SECONDS = 0.9  # A symptom must last this long, so that the peers have reported on the same time.
PROBE_SECONDS = 2.0  # After a slow sync anywhere, idle nodes measure their disks for this long.
SICK_SECONDS = 10.0  # After its last symptom, a node is reported as sick for this long,
REST_SECONDS = 30.0  # and leads nothing for this long, doubled by each relapse.
RELAPSES_MAX = 5
RAMP_SECONDS = 30.0  # The share of its replicas that it may lead then rises to all of them within this time.
SICKNESS_MEMORY_SECONDS = 3600.0

# Balancing by load. Work is in gets per second. Factors and fractions refer to the mean pressure on the nodes.
WORK_AVERAGE_SECONDS = 3.0  # time constant of the moving average of work
BUSY_AVERAGE_SECONDS = 2.0
WORK_CHANGE_FRACTION = 0.0625  # a range's work is reported again after changing by this fraction of itself
WARM_WORK_MIN = 5  # A range is warm if it has this much work,
WARM_WORK_FRACTION = 0.01  # and this fraction of the work that its node leads.
PD_REQUEST_WORK = 1.0  # the work of one query to the placement driver
# The timestamp oracle counts as a share of the mean leaderships, which grows with the nodes that ask it.
ORACLE_FREE_NODES = 3  # Up to this size it counts as none, because the leaders on its node save a round trip.
ORACLE_PERCENT_PER_NODE = 15
ORACLE_PERCENT_MAX = 100
ORACLE_EXCUSED_FRACTION = 0.15  # This much of the oracle's work does not count towards an overload.
BUSY_PERCENT = 60  # a node that is busy for less of its time is never relieved
OVERLOAD_FACTOR = 1.15  # a busy node is overloaded above this pressure
TOO_HOT_FACTOR = 1.5  # a range with this much work is split rather than moved a second time
OVERLOAD_SECONDS = 4.0  # shorter bursts are ignored
RELIEVED_FACTOR = 1.05  # a round stops relieving a node at this pressure
LOAD_MARGIN_FRACTION = 0.1  # the receiver of a move must end up this far below the former pressure on the source
SPARE_PERCENT_MIN = 5  # the receiver must be less busy than the source by this many percentage points
REPLICA_MOVE_DISCOUNT = 0.5  # on the gain of a move that copies data, compared with a leadership transfer
LOAD_SPLIT_MIN_FRACTION = 0.25  # a range that puts less pressure on a node is not split for its sake
LOAD_SETTLE_SECONDS_MAX = 15.0  # the longest wait for the operators on warm ranges to end
LOAD_HOLD_SECONDS = 10.0  # after a range's second move; it doubles with each further move
LOAD_HOLD_SECONDS_MAX = 600.0  # a range that then stays in place for as long again starts afresh
RETURN_SECONDS = 600.0  # before balancing may move a replica back to a node that it has left
COUNT_MOVE_FACTOR = 1.0  # a move that evens out counts may always raise a node's pressure this far
COUNT_MOVE_BUSY_PERCENT = 45  # and, while no node is busy, as far as would make it this busy
HANDICAP_MIN, HANDICAP_MAX = 1.5, 4.0  # smaller differences in speed cannot be told from the effects of batching
HANDICAP_GROWTH = 1.04  # per round, so that a snapshot or a pause does not mark a node as slow
HANDICAP_DECAY_SECONDS = 600.0
RESAMPLE_SECONDS = 60.0  # before a range without a split key is sampled again
HOT_SPOT_EXPIRY_SECONDS = 150.0  # a hot spot is reported for this long after its last sampling,
HOT_SPOT_COOLED_FRACTION = 0.25  # unless its range's work falls below this fraction of what it was then
HOT_SPOTS_SHOWN_MAX = 100
LOAD_SOURCES_MAX = 4  # The nodes relieved in one round,
LOAD_RANGES_COMPARED = 16  # and the ranges
LOAD_TARGETS_COMPARED = 6  # and receivers considered for each move.

# Drain and decommission plans
PLAN_OPERATORS_PER_STEP = 100  # about 50 µs each, so a step blocks the loop for about 5 ms
PLAN_PAUSE_SECONDS = 0.002  # between steps, to let other work run
BLOCKED_SHOWN_MAX = 20

# Controller
COMMAND_TIMEOUT_SECONDS = 10.0  # for one command to a group's leader
CATCH_UP_SECONDS = 120.0
CATCH_UP_BYTES_PER_SECOND = 1 << 20  # the catch-up timeout grows with the range's size at this rate
COPY_BYTES_PER_SECOND_MIN = 4 << 10  # Time in which snapshots flow is not counted, down to this rate.
HISTORY_MAX = 1_000
CATCH_UP_SHORT_SECONDS = 15.0  # the timeout if another node could take the replica instead
FAST_CATCH_UP_SECONDS = 5.0  # a node that catches up within this time counts as fast
# For this long, a late catch-up on a fast node is attributed to the range or its sender, not to the node.
FAST_NODE_EXPIRY_SECONDS = 60.0
SLOW_NODE_EXPIRY_SECONDS = 300.0  # for this long a slow node is chosen last, and gets the long timeout
CATCH_UP_ENTRIES = 64  # a learner this close to the end of the log is promoted
LEARNER_SUSPECT_SECONDS = 5.0  # a learner is abandoned if its node is silent for longer
POLL_SECONDS = 0.25
FIRST_POLL_SECONDS = POLL_SECONDS / 8
COMMAND_ATTEMPTS = 8  # POLL_SECONDS apart
FREEZE_TIMEOUT_SECONDS = 4.0  # a merge is aborted if its freeze is not durable everywhere by then
FREEZE_POLL_SECONDS = 0.1
DURABLE_TIMEOUT_SECONDS = 1.0  # for a replica to answer GetDurableState
LOAD_SPLIT_KEY_ATTEMPTS = 52  # polls for a load split key, POLL_SECONDS apart
SPLIT_KEY_ATTEMPTS = 1_000  # steps of the scan for a size split key
SPLIT_KEY_PAUSE_SECONDS = 0.01  # between steps; about the length of one, to let other work run
COOLDOWN_SECONDS = 3.0  # after an operator, so that heartbeats report its effect before the next one
FAILURE_COOLDOWN_SECONDS = 10.0
REPEAT_WAIT_SECONDS = 5.0  # a repeated admin request waits for the result until the first one is this old

assert LOAD_SPLIT_KEY_ATTEMPTS * POLL_SECONDS > LOAD_SAMPLING_SECONDS + LOAD_SAMPLING_SECONDS_MAX, (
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
assert COUNT_MOVE_FACTOR < OVERLOAD_FACTOR and COUNT_MOVE_BUSY_PERCENT < BUSY_PERCENT, (
    "a move that evens out counts must not overload a node"
)
assert FREEZE_TIMEOUT_SECONDS > 10 * FREEZE_POLL_SECONDS, "a freeze must have time to become durable"
assert COOLDOWN_SECONDS > NODE_HEARTBEAT_SECONDS + NODE_HEARTBEAT_TIMEOUT_SECONDS, (
    "an operator's effects must be reported during its cooldown"
)

# -- placement rules and distances -----------------------------------------------------------------------------------

RULES_MAX = 2_000
RULE_NAME_MAX = 20_000  # enough for the longest prefix, with every byte escaped
RULE_NAMES_MAX = 1 << 20  # for the names and subjects of all rules, which one reply lists
RULE_SPANS_MAX = 20_000
RULE_SPAN_BYTES_MAX = 512 << 10
ALL_SPANS_MAX = 50_000  # of all rules together. Each span costs up to two ranges.
ALL_SPAN_BYTES_MAX = 4 << 20
RULE_DEPTH_MAX = 16  # the rules that cover one key. Every bound lists them.
RULE_SITES_MAX = 100  # combinations of required labels and preferred leaders. Each needs a search for the best nodes.
REPORT_WAIT_SECONDS = 120.0  # the same as REPEAT_WAIT_SECONDS, for a plan or a list of rules
NEW_STORAGE_SECONDS = 30.0  # how long new storage is placed outside the scheduler's rounds (rule PL6)
SETTLED_SECONDS = 30.0  # how long a futile search for a better balance is not repeated
DISTANT_SECONDS = 0.02  # the least round trip to a distant region
DEMAND_WINDOW_SECONDS = 20.0  # Demand is counted in windows of this length, in which a client reports twice.
DEMAND_RATE_MIN = 1.0  # timestamps per second and node. Background tasks stay below this.
NEARER_FRACTION = 0.7  # The oracle moves only if that cuts the mean round trip to this share.
