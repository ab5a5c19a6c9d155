"""Network faults: full and partial partitions, slow links, and dropped, duplicated or reordered frames."""

from argosy.testing.sim.network import (
    DROPPED,
    DUPLICATED,
    ENTRIES_DROPPED,
    REORDERED,
    RESET_BEFORE_REPLY,
    RPC_DELAY_SECONDS,
    RPC_DELAYED,
    SUPPORT_DROPPED,
    Slowdown,
)
from tests.simulator.injectors.context import FaultContext
from tests.simulator.injectors.disk import slow_disk

BLOCKED_SECONDS = (0.3, 5.0)
# The delay from a partition to the restart of a third node. By then, support between the pair has expired.
SUPPORT_EXPIRY_SECONDS = (0.7, 1.5)
REELECTION_SECONDS = (1.2, 2.5)  # time for other nodes to take over a node's leaderships
FRAME_FAULT_SECONDS = (0.5, 5.0)
LOSS_PROBABILITY_MAX = 0.2
DISRUPTION_PROBABILITY_MAX = 0.3
SLOW_SECONDS = (0.5, 5.0)
SLOW_FACTOR = (5.0, 200.0)
DEGRADE_SECONDS = (0.3, 1.5)  # time from the slowdown to the partition
DEGRADE_FACTOR = (50.0, 300.0)
THROTTLED_BYTES_PER_SECOND = (2_000, 5_000, 20_000, 100_000)

Pairs = list[tuple[str, str]]


def isolate(context: FaultContext) -> str:
    """Partition some nodes from all others in both directions. Each client may or may not be cut off from them too."""
    nodes = context.node_names()
    isolated = context.rng.sample(nodes, context.rng.randint(1, max(1, len(nodes) // 2)))
    others = [
        name
        for name in context.cluster.process_names()
        if name not in isolated and (name in nodes or context.rng.random() < 0.5)
    ]
    seconds = _block(context, _bidirectional([(one, other) for one in isolated for other in others]))
    return f"{' '.join(isolated)} and {' '.join(others)} are partitioned for {seconds:.2f} s"


def block_one_way(context: FaultContext) -> str:
    """Block some directed paths to or from one node, or block one path just after a leadership transfer."""
    if context.rng.random() < 0.6:
        return _partition_after_transfer(context)
    source = context.rng.choice(context.node_names())
    paths: Pairs = []
    for name in context.cluster.process_names():
        if name != source and context.rng.random() < 0.6:
            paths.append((source, name) if context.rng.random() < 0.5 else (name, source))
    if not paths:
        return ""
    seconds = _block(context, paths)
    return f"{', '.join(f'{one} → {other}' for one, other in paths)} blocked for {seconds:.2f} s"


def _partition_after_transfer(context: FaultContext) -> str:
    """Transfer a leadership, then block the new leader's messages to one node.

    Either the old leader hears nothing from the new one and must not use its lease (rule P5), or the new leader gets no
    timestamp from the placement driver to raise its low-water mark (rule L2).
    """
    cluster, block_old_leader = context.cluster, context.rng.random() < 0.5

    def block_path(old: int, new: int) -> None:
        target = old if block_old_leader else cluster.safety.leader_node(0)
        one, other = (cluster.nodes[node - 1].name for node in (new, target))
        cluster.log(f"after the transfer: {one} → {other} blocked for {_block(context, [(one, other)]):.2f} s")

    cluster.safety.on_transfer = block_path
    cluster.admin_operations["move leader"](context.rng)
    unreachable = "the old leader" if block_old_leader else "group 0"
    return f"requested a leadership transfer; the new leader will not reach {unreachable}"


def partial_partition(context: FaultContext) -> str:
    """Block one or both directions between two nodes, both of which still reach all others."""
    nodes = context.node_names()
    if len(nodes) < 2:
        return ""
    one, other = context.rng.sample(nodes, 2)
    paths = [(one, other)] if context.rng.random() < 0.4 else [(one, other), (other, one)]
    context.after(SUPPORT_EXPIRY_SECONDS, lambda: _maybe_restart_third_node(context, one, other))
    return f"{one} {'→' if len(paths) == 1 else '↔'} {other} blocked for {_block(context, paths):.2f} s"


def _maybe_restart_third_node(context: FaultContext, *partitioned: str) -> None:
    """Maybe restart a third node at once. It must still honor the support that it granted to the pair (rule P6)."""
    others = [node for node in context.cluster.nodes if node.up and node.name not in partitioned]
    if others and context.rng.random() < 0.5:
        node = context.rng.choice(others)
        node.crash()
        node.restart()
        context.cluster.log(f"during the partial partition: {node} has restarted")


def partition_pair(context: FaultContext, *nodes: int) -> str:
    """Block both directions between the two nodes with these ids."""
    one, other = (context.cluster.nodes[node - 1].name for node in nodes)
    return f"{one} ↔ {other} blocked for {_block(context, [(one, other), (other, one)]):.2f} s"


def bridge_partition(context: FaultContext) -> str:
    """Split the cluster into two sides that are connected only through one node."""
    nodes = context.node_names()
    if len(nodes) < 3:
        return ""
    middle, *rest = context.rng.sample(nodes, len(nodes))
    half = context.rng.randint(1, len(rest) - 1)
    left, right = rest[:half], rest[half:]
    seconds = _block(context, _bidirectional([(one, other) for one in left for other in right]))
    return f"{' '.join(left)} and {' '.join(right)} are connected only through {middle} for {seconds:.2f} s"


def break_connection(context: FaultContext) -> str:
    """Break one connection. It may be re-established at once."""
    connection_ids = context.network.connection_ids()
    if not connection_ids:
        return ""
    connection_id = context.rng.choice(connection_ids)
    description = f"connection {context.network.describe(connection_id)} is broken"
    context.network.disconnect(connection_id, notify=True)
    return description


def drop_frames(context: FaultContext) -> str:
    """Drop some Raft and support frames."""
    return _enable_frame_fault(context, DROPPED, LOSS_PROBABILITY_MAX)


def duplicate_frames(context: FaultContext) -> str:
    """Deliver some Raft and support frames again later."""
    return _enable_frame_fault(context, DUPLICATED, DISRUPTION_PROBABILITY_MAX)


def reorder_frames(context: FaultContext) -> str:
    """Deliver some Raft and support frames after frames that were sent later."""
    return _enable_frame_fault(context, REORDERED, DISRUPTION_PROBABILITY_MAX)


def delay_rpcs(context: FaultContext) -> str:
    """Delay requests and replies until their senders have retried, and split a range meanwhile.

    This exercises definite aborts, commits across a range change, and implicit commits (rules F3, M4 and C4).
    """
    context.after(RPC_DELAY_SECONDS, lambda: context.cluster.admin_operations["split"](context.rng))
    return _enable_frame_fault(context, RPC_DELAYED, DISRUPTION_PROBABILITY_MAX, "request and reply frames")


def drop_write_replies(context: FaultContext) -> str:
    """Break connections just before write replies, so that the sender cannot know the outcome (rules F2, F3, C4)."""
    return _enable_frame_fault(context, RESET_BEFORE_REPLY, 1.0, "write replies to nodes")


def drop_support_frames(context: FaultContext) -> str:
    """Drop support frames and slow down a disk.

    Leases expire while Raft keeps working, so reads need ReadIndex rounds. On a leader with a slow disk, they must then
    wait for their index to be applied.
    """
    return f"{_enable_frame_fault(context, SUPPORT_DROPPED, 1.0, 'support frames')}; {slow_disk(context)}"


def drop_append_entries(context: FaultContext) -> str:
    """Isolate a node, then reconnect it while Appends lose their entries.

    The node may hold entries that no other node has, and learns the commit index before it receives the entries that
    replace them (Raft paper, section 5.3).
    """
    name, *others = context.rng.sample(context.node_names(), len(context.node_names()))
    partition_id = context.network.block(_bidirectional([(name, other) for other in others]))

    def reconnect() -> None:
        context.cluster.log(f"after the isolation: {_enable_frame_fault(context, ENTRIES_DROPPED, 1.0, 'Appends')}")
        context.network.unblock(partition_id)

    return (
        f"{name} is isolated for {context.after(REELECTION_SECONDS, reconnect):.2f} s, and then Appends lose their "
        "entries"
    )


def slow_link(context: FaultContext) -> str:
    """Multiply the latency between two processes, in one or both directions."""
    factor = context.rng.uniform(*SLOW_FACTOR)
    return _apply_slowdown(context, Slowdown(factor=factor), f"{factor:.0f} times slower")


def degrade_then_isolate(context: FaultContext) -> str:
    """Slow down a node's links, then isolate it.

    The last messages that either side receives are then old, which tests when support and leases expire (rules P2 and
    P4).
    """
    name, *others = context.rng.sample(context.node_names(), len(context.node_names()))
    paths = _bidirectional([(name, other) for other in others])
    slowdown = Slowdown(factor=context.rng.uniform(*DEGRADE_FACTOR))
    context.network.slowdowns.update(dict.fromkeys(paths, slowdown))

    def isolate_node() -> None:
        _clear_slowdown(context, paths, slowdown)
        context.cluster.log(f"after the slowdown: {name} is isolated for {_block(context, paths):.2f} s")

    seconds = context.after(DEGRADE_SECONDS, isolate_node)
    return f"{name} is {slowdown.factor:.0f} times slower, and will be isolated in {seconds:.2f} s"


def throttle_link(context: FaultContext) -> str:
    """Limit the bandwidth between two processes."""
    rate = context.rng.choice(THROTTLED_BYTES_PER_SECOND)
    return _apply_slowdown(context, Slowdown(bytes_per_second=rate), f"{rate:,} bytes per second")


def _bidirectional(pairs: Pairs) -> Pairs:
    return pairs + [(other, one) for one, other in pairs]


def _block(context: FaultContext, paths: Pairs) -> float:
    """Block these paths for a random time, and return that time in seconds."""
    partition_id = context.network.block(paths)
    return context.after(BLOCKED_SECONDS, lambda: context.network.unblock(partition_id))


def _enable_frame_fault(
    context: FaultContext, fault: str, max_probability: float, frames: str = "Raft and support frames"
) -> str:
    probabilities = context.network.fault_probabilities
    probabilities[fault] = probability = context.rng.uniform(0.01, max_probability)

    def stop() -> None:
        if probabilities.get(fault) == probability:
            del probabilities[fault]

    return f"{probability:.0%} of {frames} {fault} for {context.after(FRAME_FAULT_SECONDS, stop):.2f} s"


def _apply_slowdown(context: FaultContext, slowdown: Slowdown, description: str) -> str:
    one = context.rng.choice(context.node_names())
    other = context.rng.choice([name for name in context.cluster.process_names() if name != one])
    paths = [(one, other), (other, one)][: context.rng.choice((1, 2))]
    context.network.slowdowns.update(dict.fromkeys(paths, slowdown))
    seconds = context.after(SLOW_SECONDS, lambda: _clear_slowdown(context, paths, slowdown))
    return f"{one} {'→' if len(paths) == 1 else '↔'} {other}, {description} for {seconds:.2f} s"


def _clear_slowdown(context: FaultContext, paths: Pairs, slowdown: Slowdown) -> None:
    """Remove this slowdown from the paths, unless another one has replaced it."""
    for path in paths:
        if context.network.slowdowns.get(path) is slowdown:
            del context.network.slowdowns[path]


FAULTS = {
    "isolate": (4, isolate),
    "block one way": (3, block_one_way),
    "part two": (3, partial_partition),
    "bridge": (3, bridge_partition),
    "cut a link": (2, break_connection),
    "lose frames": (2, drop_frames),
    "double frames": (2, duplicate_frames),
    "disorder frames": (2, reorder_frames),
    "stragglers": (3, delay_rpcs),
    "lose answers": (3, drop_write_replies),
    "lose support": (2, drop_support_frames),
    "lose entries": (2, drop_append_entries),
    "slow way": (1, slow_link),
    "narrow way": (2, throttle_link),
    "fade": (1, degrade_then_isolate),
}
