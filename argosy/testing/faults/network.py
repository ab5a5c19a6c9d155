"""What goes wrong between simulated nodes: partitions whole and partial, ways that are slow, loose or narrow.

Owns what each of these faults does, and for how long. Does not own when they come (faults.py) nor how frames travel
(network.py). Read next: argosy/testing/sim/network.py.
"""

from argosy.testing.faults.context import FaultContext
from argosy.testing.faults.disk import slow_disk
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

BLOCKED_SECONDS = (0.3, 5.0)
SUPPORT_EXPIRY_SECONDS = (0.7, 1.5)  # from a partition to a restart: when one of the two has lost the other's support
REELECTION_SECONDS = (1.2, 2.5)  # until others lead in a node's place
FRAME_FAULT_SECONDS = (0.5, 5.0)
LOSS_PROBABILITY_MAX = 0.2
DISRUPTION_PROBABILITY_MAX = 0.3
SLOW_SECONDS = (0.5, 5.0)
SLOW_FACTOR = (5.0, 200.0)
DEGRADE_SECONDS = (0.3, 1.5)  # from slow to silent
DEGRADE_FACTOR = (50.0, 300.0)
THROTTLED_BYTES_PER_SECOND = (2_000, 5_000, 20_000, 100_000)  # a second

Pairs = list[tuple[str, str]]


def isolate(context: FaultContext) -> str:
    """Two-way: some nodes from all others, clients on either side or none."""
    nodes = context.node_names()
    isolated = context.rng.sample(nodes, context.rng.randint(1, max(1, len(nodes) // 2)))
    others = [
        name
        for name in context.cluster.process_names()
        if name not in isolated and (name in nodes or context.rng.random() < 0.5)
    ]
    seconds = _block(context, _bidirectional([(one, other) for one in isolated for other in others]))
    return f"{' '.join(isolated)} and {' '.join(others)} are apart for {seconds:.2f} s"


def block_one_way(context: FaultContext) -> str:
    """Some ways to or from one node; or what follows a hand-over does not come through."""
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
    """The old leader hears nothing of the new one (P5), or the new one gets no ticks from who leads group 0 (L2)."""
    cluster, unheard = context.cluster, context.rng.random() < 0.5

    def cut(old: int, new: int) -> None:
        one, other = (cluster.nodes[node - 1].name for node in (new, old if unheard else cluster.safety.leader_node(0)))
        cluster.log(f"cut transfer: {one} → {other} blocked for {_block(context, [(one, other)]):.2f} s")

    cluster.safety.on_transfer = cut
    cluster.admin_operations["move leader"](context.rng)
    return f"ordered to move a leader, and the next one will not reach {'its forerunner' if unheard else 'group 0'}"


def partial_partition(context: FaultContext) -> str:
    """Two nodes do not reach each other, or only one way, and both reach all others."""
    nodes = context.node_names()
    if len(nodes) < 2:
        return ""
    one, other = context.rng.sample(nodes, 2)
    paths = [(one, other)] if context.rng.random() < 0.4 else [(one, other), (other, one)]
    context.after(SUPPORT_EXPIRY_SECONDS, lambda: _maybe_restart_third_node(context, one, other))
    return f"{one} {'→' if len(paths) == 1 else '↔'} {other} blocked for {_block(context, paths):.2f} s"


def _maybe_restart_third_node(context: FaultContext, *partitioned: str) -> None:
    """Another node is killed and is back at once: what it has promised to one of the two still binds it (P6)."""
    others = [node for node in context.cluster.nodes if node.up and node.name not in partitioned]
    if others and context.rng.random() < 0.5:
        node = context.rng.choice(others)
        node.crash()
        node.restart()
        context.cluster.log(f"part two: {node} has started again")


def partition_pair(context: FaultContext, *nodes: int) -> str:
    """These two nodes, by their numbers, do not reach each other."""
    one, other = (context.cluster.nodes[node - 1].name for node in nodes)
    return f"{one} ↔ {other} blocked for {_block(context, [(one, other), (other, one)]):.2f} s"


def bridge_partition(context: FaultContext) -> str:
    """Two halves that reach each other only by way of one node, which reaches everybody."""
    nodes = context.node_names()
    if len(nodes) < 3:
        return ""
    middle, *rest = context.rng.sample(nodes, len(nodes))
    half = context.rng.randint(1, len(rest) - 1)
    left, right = rest[:half], rest[half:]
    seconds = _block(context, _bidirectional([(one, other) for one in left for other in right]))
    return f"{' '.join(left)} and {' '.join(right)} meet only at {middle} for {seconds:.2f} s"


def break_connection(context: FaultContext) -> str:
    """One link breaks; it may be made again at once."""
    links = context.network.connection_ids()
    if not links:
        return ""
    link = context.rng.choice(links)
    description = f"{context.network.describe(link)} is cut"
    context.network.disconnect(link, notify=True)
    return description


def drop_frames(context: FaultContext) -> str:
    """Loose frames do not arrive."""
    return _enable_frame_fault(context, DROPPED, LOSS_PROBABILITY_MAX)


def duplicate_frames(context: FaultContext) -> str:
    """Loose frames arrive again later."""
    return _enable_frame_fault(context, DUPLICATED, DISRUPTION_PROBABILITY_MAX)


def reorder_frames(context: FaultContext) -> str:
    """Loose frames arrive later than those after them."""
    return _enable_frame_fault(context, REORDERED, DISRUPTION_PROBABILITY_MAX)


def delay_rpcs(context: FaultContext) -> str:
    """Requests and replies come when their senders have sent others, and a range splits meanwhile (F3, M4, C4)."""
    context.after(RPC_DELAY_SECONDS, lambda: context.cluster.admin_operations["split"](context.rng))
    return _enable_frame_fault(context, RPC_DELAYED, DISRUPTION_PROBABILITY_MAX, "frames of requests and replies")


def drop_write_replies(context: FaultContext) -> str:
    """Links break just as a reply is to leave: who asked does not learn what was done (F2, F3, C4)."""
    return _enable_frame_fault(context, RESET_BEFORE_REPLY, 1.0, "replies that tell a node what was done")


def drop_support_frames(context: FaultContext) -> str:
    """Leases end while Raft goes on, so reads take rounds; at a leader with a slow disk these wait for their index."""
    return f"{_enable_frame_fault(context, SUPPORT_DROPPED, 1.0, 'support frames')}; {slow_disk(context)}"


def drop_append_entries(context: FaultContext) -> str:
    """Who was cut off, with entries that nobody else has, hears of commits before he gets the right ones (Raft 5.3)."""
    name, *others = context.rng.sample(context.node_names(), len(context.node_names()))
    cut = context.network.block(_bidirectional([(name, other) for other in others]))

    def back() -> None:
        context.cluster.log(f"lose entries: {_enable_frame_fault(context, ENTRIES_DROPPED, 1.0, 'Appends')}")
        context.network.unblock(cut)

    return f"{name} is cut off for {context.after(REELECTION_SECONDS, back):.2f} s, and then Appends lose their entries"


def slow_link(context: FaultContext) -> str:
    """The ways between two stations, or one of them, take many times as long."""
    factor = context.rng.uniform(*SLOW_FACTOR)
    return _apply_slowdown(context, Slowdown(factor=factor), f"{factor:.0f} times as slow")


def degrade_then_isolate(context: FaultContext) -> str:
    """A node's ways grow slow, then nothing more gets through: the last that either side hears is old (P2, P4)."""
    name, *others = context.rng.sample(context.node_names(), len(context.node_names()))
    paths = _bidirectional([(name, other) for other in others])
    slowdown = Slowdown(factor=context.rng.uniform(*DEGRADE_FACTOR))
    context.network.slowdowns.update(dict.fromkeys(paths, slowdown))

    def cut() -> None:
        _clear_slowdown(context, paths, slowdown)
        context.cluster.log(f"fade: {name} is cut off for {_block(context, paths):.2f} s")

    return (
        f"{name} is {slowdown.factor:.0f} times as slow, and is cut off in {context.after(DEGRADE_SECONDS, cut):.2f} s"
    )


def throttle_link(context: FaultContext) -> str:
    """So many bytes a second get through."""
    rate = context.rng.choice(THROTTLED_BYTES_PER_SECOND)
    return _apply_slowdown(context, Slowdown(bytes_per_second=rate), f"{rate:,} bytes a second")


def _bidirectional(pairs: Pairs) -> Pairs:
    return pairs + [(other, one) for one, other in pairs]


def _block(context: FaultContext, paths: Pairs) -> float:
    """For how many seconds."""
    cut = context.network.block(paths)
    return context.after(BLOCKED_SECONDS, lambda: context.network.unblock(cut))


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
    """These ways are not slow any more, unless they have become so in another manner since."""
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
