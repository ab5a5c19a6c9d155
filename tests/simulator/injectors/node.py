"""Node faults: crashes at various points, pauses, starvation, clock drift, lost disks, permanent failures and joins."""

from argosy.node.base.coroutine import LOCAL_NODE, Coro, Gather, Send
from argosy.node.protocol.messages import ChangeMembers, Done
from argosy.node.raft.membership import all_members
from argosy.testing.checkers.history import Violation
from argosy.testing.sim.cluster import SimNode
from tests.simulator.injectors.context import FaultContext
from tests.simulator.injectors.disk import SLOW_FACTOR
from tests.simulator.injectors.network import partition_pair

DOWN_SECONDS = (0.05, 4.0)
PAUSED_SECONDS = (0.05, 2.0)
FROZEN_SECONDS = (0.5, 10.0)  # longer than any lease
STARVED_SECONDS = (3.0, 15.0)
STARVED_PAUSE_SECONDS = (0.2, 1.0)  # the mean pause of a starved node
POWER_CUT_DELAY_SECONDS = (0.1, 0.8)  # how long the disks are slow before the power cut
# The delay from an intent to the crash. It is short enough to interrupt a multi-range commit.
INTENT_CRASH_DELAY_SECONDS = (0.0, 0.008)
MERGE_CRASH_DELAY_SECONDS = (0.0, 0.8)  # from the merge request to the crash; covers every step of a merge
UNFLUSHED_SECONDS = 3.0  # how long a real node keeps applied rows in its memtable
# The delay from a split to a crash or a replica move. By then, the right-hand range has a leader.
SPLIT_CRASH_DELAY_SECONDS = (0.2, UNFLUSHED_SECONDS)
ADMIN_TIMEOUT_SECONDS = 2.0
NODES_MAX = 8  # live nodes at any one time


def crash(context: FaultContext) -> str:
    """Crash one node, by a kill that closes its connections or by a power cut that does not."""
    node = context.pick_running_node()
    if node is None:
        return ""
    silent = context.rng.random() < 0.5
    node.crash(silent)
    down = context.after(DOWN_SECONDS, node.restart)
    return f"{node} {'loses power' if silent else 'is killed'} for {down:.2f} s"


def crash_mid_step(context: FaultContext) -> str:
    """Crash a node in the middle of a step, after it has sent some frames and maybe submitted its log record."""
    node = context.pick_running_node()
    if node is None:
        return ""
    node.mid_step_crash = context.rng.randrange
    return f"{node} will crash during its next step that sends a frame"


def crash_after_intent(context: FaultContext) -> str:
    """Crash a node soon after the next intent is written. This may hit the coordinator in mid-commit."""

    def schedule_crash() -> None:
        context.after(INTENT_CRASH_DELAY_SECONDS, lambda: context.cluster.log(f"after the intent: {crash(context)}"))

    context.cluster.safety.on_intent = schedule_crash
    return "a node will crash soon after the next intent"


def interrupt_merge(context: FaultContext) -> str:
    """Request a merge, then either crash a node during it or keep a node from learning its outcome."""
    cluster = context.cluster
    cluster.admin_operations["merge"](context.rng)
    if context.rng.random() < 0.5:
        seconds = context.after(MERGE_CRASH_DELAY_SECONDS, lambda: cluster.log(f"during the merge: {crash(context)}"))
        return f"requested a merge; a node will crash in {seconds:.2f} s"
    cluster.safety.on_merge = lambda *nodes: cluster.log(f"during the merge: {partition_pair(context, *nodes)}")
    return "requested a merge; the first node to apply it will be partitioned from the right-hand range's leader"


def interrupt_split(context: FaultContext) -> str:
    """Crash a node and move a replica while a split is in the logs but in no durable state store.

    Replaying the split must not lose the term and vote of the right-hand range, separate rows from their applied index,
    or allow a write below a read that was already served.
    """
    cluster = context.cluster
    for node in cluster.nodes:
        node.flush_blocked_until = cluster.world.now + UNFLUSHED_SECONDS

    def kill(node: SimNode) -> None:
        if node.up:
            node.crash()
            context.after(DOWN_SECONDS, node.restart)

    def schedule_crash(node: int) -> None:
        context.after(
            context.rng.choice((INTENT_CRASH_DELAY_SECONDS, SPLIT_CRASH_DELAY_SECONDS)),
            lambda: kill(cluster.nodes[node - 1]),
        )

    cluster.safety.on_split = schedule_crash
    cluster.admin_operations["split"](context.rng)
    context.after(SPLIT_CRASH_DELAY_SECONDS, lambda: cluster.admin_operations["move replica"](context.rng))
    return (
        f"requested a split; no rows are flushed for {UNFLUSHED_SECONDS:g} s, and the first node to apply it will crash"
    )


def stale_membership_changes(context: FaultContext) -> str:
    """Send a range's leader several membership changes at once, as if from former placement driver leaders.

    The leader must apply one change at a time (Raft thesis, section 4.1), and judge each by its own configuration.
    """
    up = [each for each in context.cluster.nodes if each.up]
    candidates = [
        (node, replica, other.node)
        for node in up
        for replica in node.store.replicas.by_group.values()
        if replica.group_id and replica.leader_term
        for other in up
        if all(member.node != other.node for member in all_members(replica.raft.configuration))
    ]
    if not candidates:
        return ""
    node, replica, non_member = context.rng.choice(candidates)
    node.store.start_task(
        _send_stale_changes(
            replica.group_id, tuple(each.node for each in replica.raft.configuration.voters), non_member
        )
    )
    node.request_step()
    return f"{node} is asked to add node {non_member} to group {replica.group_id}, and to remove it"


def _send_stale_changes(group_id: int, voters: tuple[int, ...], non_member: int) -> Coro[None]:
    """Send four membership changes, of which the first two must be refused.

    The first adds a voter that was never a learner. The second expects the wrong set of voters.
    """
    extended_voters = (*voters, non_member)
    invalid = ChangeMembers(extended_voters, (), voters), ChangeMembers(voters, (non_member,), extended_voters)
    requests = *invalid, ChangeMembers(voters, (non_member,), voters), ChangeMembers(voters, (), voters)
    replies = yield from Gather(
        tuple(Send(LOCAL_NODE, group_id, 0, request, ADMIN_TIMEOUT_SECONDS) for request in requests)
    )
    for request, reply in zip(invalid, replies, strict=False):
        if type(reply) is Done:
            raise Violation(f"group {group_id} on nodes {voters} accepted the invalid membership change {request}")


def crash_all(context: FaultContext) -> str:
    """Kill all nodes at once. They restart at different times, and in some runs all at new addresses."""
    up = [each for each in context.cluster.nodes if each.up]
    for node in up:
        node.crash(silent=False)
        context.after(DOWN_SECONDS, node.restart)
    if context.cluster.changes_addresses:
        context.cluster.move_all_nodes(context.rng)
    return f"{' '.join(map(str, up))} are killed" if up else ""


def power_cut(context: FaultContext) -> str:
    """Slow down all disks, then cut the power of all nodes. This exposes acknowledgements sent before a sync."""
    for node in context.cluster.nodes:
        node.disk_latency_factor = context.rng.uniform(*SLOW_FACTOR)

    def cut_power() -> None:
        for node in context.cluster.nodes:
            node.disk_latency_factor = 1.0
            if node.up:
                node.crash(silent=True)
                context.after(DOWN_SECONDS, node.restart)

    return f"all disks are slow, and all nodes lose power in {context.after(POWER_CUT_DELAY_SECONDS, cut_power):.2f} s"


def pause(context: FaultContext) -> str:
    """Suspend a node briefly."""
    return _pause(context, PAUSED_SECONDS)


def long_pause(context: FaultContext) -> str:
    """Suspend a node for so long that the support it granted and received expires."""
    return _pause(context, FROZEN_SECONDS)


def _pause(context: FaultContext, duration_range: tuple[float, float]) -> str:
    node = context.pick_running_node()
    if node is None:
        return ""
    seconds = context.rng.uniform(*duration_range)
    node.pause(seconds)
    return f"{node} is paused for {seconds:.2f} s"


def starve(context: FaultContext) -> str:
    """Leave some or all nodes a tenth of a core, in random slices."""
    rng, live = context.rng, context.cluster.live_nodes()
    nodes = rng.sample(live, rng.choice((rng.randint(1, len(live)), len(live))))
    seconds, mean_pause = rng.uniform(*STARVED_SECONDS), rng.uniform(*STARVED_PAUSE_SECONDS)
    for node in nodes:
        node.stepper.starve(seconds, mean_pause, rng)
    return f"{' '.join(map(str, nodes))} are starved for {seconds:.2f} s, with pauses of about {mean_pause:.2f} s"


def drift_clocks(context: FaultContext) -> str:
    """Set the clock rates of two nodes to opposite ends of the allowed range."""
    error = context.cluster.world.clock_rate_error
    nodes = context.rng.sample(context.cluster.live_nodes(), 2)
    for node, rate in zip(nodes, (1 - error, 1 + error), strict=True):
        node.set_clock_rate(rate)
    return f"the clock of {nodes[0]} runs at {1 - error:g}, and the clock of {nodes[1]} at {1 + error:g}"


def lose_disk(context: FaultContext) -> str:
    """Destroy a node's disk. The administrator decommissions the node and adds a new one."""
    node = context.pick_expendable_node(min_survivors=2)
    if node is None:
        return ""
    node.lose_disk()
    return f"{node} has lost its disk"


def kill_permanently(context: FaultContext) -> str:
    """Kill a node permanently without decommissioning it, so that the placement driver must detect the failure."""
    node = context.pick_expendable_node(min_survivors=3)
    if node is None:
        return ""
    node.crash(silent=True)
    node.dead = True
    return f"{node} is dead"


def add_node(context: FaultContext) -> str:
    """Add a new node to the cluster."""
    if len(context.cluster.live_nodes()) >= NODES_MAX:
        return ""
    context.cluster.request_new_node()
    return "a new node will join"


FAULTS = {
    "crash": (5, crash),
    "crash within": (4, crash_mid_step),
    "ambush": (4, crash_after_intent),
    "cut merge": (2, interrupt_merge),
    "cut split": (2, interrupt_split),
    "late orders": (2, stale_membership_changes),
    "crash everybody": (1, crash_all),
    "power cut": (2, power_cut),
    "pause": (3, pause),
    "freeze": (1, long_pause),
    "starve": (1, starve),
    "drift": (2, drift_clocks),
    "lose disk": (1, lose_disk),
    "death": (1, kill_permanently),
    "join": (1, add_node),
}
