"""What goes wrong with a simulated node: crashes at every point, pauses, clocks, lost disks, deaths; and who joins.

Owns what each of these faults does, and for how long. Does not own when they come (faults.py) nor how a node comes
back (cluster.py, members.py). Read next: argosy/testing/sim/cluster.py.
"""

from argosy.node.base.coroutine import LOCAL_NODE, Coro, Gather, Send
from argosy.node.protocol.messages import ChangeMembers, Done
from argosy.node.raft.membership import all_members
from argosy.testing.checkers.history import Violation
from argosy.testing.faults.context import FaultContext
from argosy.testing.faults.disk import SLOW_FACTOR
from argosy.testing.faults.network import partition_pair
from argosy.testing.sim.cluster import SimNode

DOWN_SECONDS = (0.05, 4.0)
PAUSED_SECONDS = (0.05, 2.0)
FROZEN_SECONDS = (0.5, 10.0)  # longer than any lease
POWER_CUT_DELAY_SECONDS = (0.1, 0.8)  # of slow disks, before it goes out
INTENT_CRASH_DELAY_SECONDS = (0.0, 0.008)  # from an intent to the crash: in the middle of a commit over several ranges
MERGE_CRASH_DELAY_SECONDS = (0.0, 0.8)  # from the order of a merge to the crash: at any of its steps
UNFLUSHED_SECONDS = 3.0  # for which a real node's rows wait for their commit
# from a split to a crash, or to a move, when its right side has a leader
SPLIT_CRASH_DELAY_SECONDS = (0.2, UNFLUSHED_SECONDS)
ADMIN_TIMEOUT_SECONDS = 2.0
NODES_MAX = 8  # that live at once


def crash(context: FaultContext) -> str:
    """One node, with or without its links' notice."""
    node = context.pick_running_node()
    if node is None:
        return ""
    silent = context.rng.random() < 0.5
    node.crash(silent)
    down = context.after(DOWN_SECONDS, node.restart)
    return f"{node} {'loses power' if silent else 'is killed'} for {down:.2f} s"


def crash_mid_step(context: FaultContext) -> str:
    """A node dies while it carries out a step: some of the frames have left, the record may have."""
    node = context.pick_running_node()
    if node is None:
        return ""
    node.mid_step_crash = context.rng.randrange
    return f"{node} ends within its next step that sends something"


def crash_after_intent(context: FaultContext) -> str:
    """Crash a node soon after the next intent has been put: maybe its coordinator, maybe before the verdict."""

    def spring() -> None:
        context.after(INTENT_CRASH_DELAY_SECONDS, lambda: context.cluster.log(f"ambush: {crash(context)}"))

    context.cluster.safety.on_intent = spring
    return "a node will crash soon after the next intent"


def interrupt_merge(context: FaultContext) -> str:
    """Crash a node while a merge is under way, or have one not hear how it ended."""
    cluster = context.cluster
    cluster.admin_operations["merge"](context.rng)
    if context.rng.random() < 0.5:
        seconds = context.after(MERGE_CRASH_DELAY_SECONDS, lambda: cluster.log(f"cut merge: {crash(context)}"))
        return f"ordered, and a node will crash in {seconds:.2f} s"
    cluster.safety.on_merge = lambda *nodes: cluster.log(f"cut merge: {partition_pair(context, *nodes)}")
    return "ordered, and who led the range will not hear from the first that it is done"


def interrupt_split(context: FaultContext) -> str:
    """A split is in the journals and in no state yet, while a replica moves and a node crashes (traps 1, 4, 13)."""
    cluster = context.cluster
    for node in cluster.nodes:
        node.flush_blocked_until = cluster.world.now + UNFLUSHED_SECONDS

    def kill(node: SimNode) -> None:
        if node.up:
            node.crash()
            context.after(DOWN_SECONDS, node.restart)

    def spring(node: int) -> None:
        context.after(
            context.rng.choice((INTENT_CRASH_DELAY_SECONDS, SPLIT_CRASH_DELAY_SECONDS)),
            lambda: kill(cluster.nodes[node - 1]),
        )

    cluster.safety.on_split = spring
    cluster.admin_operations["split"](context.rng)
    context.after(SPLIT_CRASH_DELAY_SECONDS, lambda: cluster.admin_operations["move replica"](context.rng))
    return f"ordered, no rows are flushed for {UNFLUSHED_SECONDS:g} s, and who applies it first will crash"


def stale_membership_changes(context: FaultContext) -> str:
    """What former leaders of group 0 had ordered reaches a range's leader all at once (thesis 4.1, traps 12)."""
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
    return f"{node} is told to take node {non_member} into group {replica.group_id}, and to let it go"


def _send_stale_changes(group_id: int, voters: tuple[int, ...], non_member: int) -> Coro[None]:
    """The first two must be refused: who has not learned may not vote, and the voters are not as was thought."""
    more = (*voters, non_member)
    invalid = ChangeMembers(more, (), voters), ChangeMembers(voters, (non_member,), more)
    requests = *invalid, ChangeMembers(voters, (non_member,), voters), ChangeMembers(voters, (), voters)
    replies = yield from Gather(
        tuple(Send(LOCAL_NODE, group_id, 0, request, ADMIN_TIMEOUT_SECONDS) for request in requests)
    )
    for request, reply in zip(invalid, replies, strict=False):
        if type(reply) is Done:
            raise Violation(f"group {group_id} on nodes {voters} carries out {request}")


def crash_all(context: FaultContext) -> str:
    """All at once; they come back one by one."""
    up = [each for each in context.cluster.nodes if each.up]
    for node in up:
        node.crash(silent=False)
        context.after(DOWN_SECONDS, node.restart)
    return f"{' '.join(map(str, up))} are killed" if up else ""


def power_cut(context: FaultContext) -> str:
    """All disks are slow for a moment, then everybody loses power: what was told too early is missed."""
    for node in context.cluster.nodes:
        node.disk_latency_factor = context.rng.uniform(*SLOW_FACTOR)

    def cut() -> None:
        for node in context.cluster.nodes:
            node.disk_latency_factor = 1.0
            if node.up:
                node.crash(silent=True)
                context.after(DOWN_SECONDS, node.restart)

    return f"all disks are slow, and all nodes lose power in {context.after(POWER_CUT_DELAY_SECONDS, cut):.2f} s"


def pause(context: FaultContext) -> str:
    """A node does nothing for a moment."""
    return _pause(context, PAUSED_SECONDS)


def long_pause(context: FaultContext) -> str:
    """A node does nothing for so long that its promises, and those to it, are over."""
    return _pause(context, FROZEN_SECONDS)


def _pause(context: FaultContext, duration_range: tuple[float, float]) -> str:
    node = context.pick_running_node()
    if node is None:
        return ""
    seconds = context.rng.uniform(*duration_range)
    node.pause(seconds)
    return f"{node} stands still for {seconds:.2f} s"


def drift_clocks(context: FaultContext) -> str:
    """Two nodes' clocks run as differently as they may, from now on."""
    error = context.cluster.world.clock_rate_error
    nodes = context.rng.sample(context.cluster.live_nodes(), 2)
    for node, rate in zip(nodes, (1 - error, 1 + error), strict=True):
        node.set_clock_rate(rate)
    return f"the clock of {nodes[0]} runs at {1 - error:g}, that of {nodes[1]} at {1 + error:g}"


def lose_disk(context: FaultContext) -> str:
    """A node's disk is gone, and the node with it; people give it up and begin a new one."""
    node = context.pick_expendable_node(min_survivors=2)
    if node is None:
        return ""
    node.lose_disk()
    return f"{node} has lost its disk"


def kill_permanently(context: FaultContext) -> str:
    """A node never comes back, and nobody says so: the policy has to find out."""
    node = context.pick_expendable_node(min_survivors=3)
    if node is None:
        return ""
    node.crash(silent=True)
    node.dead = True
    return f"{node} is dead"


def add_node(context: FaultContext) -> str:
    """A new node comes."""
    if len(context.cluster.live_nodes()) >= NODES_MAX:
        return ""
    context.cluster.request_new_node()
    return "one more node"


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
    "drift": (2, drift_clocks),
    "lose disk": (1, lose_disk),
    "death": (1, kill_permanently),
    "join": (1, add_node),
}
