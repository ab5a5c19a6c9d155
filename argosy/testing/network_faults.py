"""What goes wrong between simulated nodes: partitions whole and partial, ways that are slow, loose or narrow.

Owns what each of these faults does, and for how long. Does not own when they come (faults.py) nor how frames travel
(network.py). Read next: argosy/testing/network.py.
"""

from argosy.testing.disk_faults import slow_disk
from argosy.testing.network import ASTRAY, EMPTIED, LOST, SEVERED, STRAGGLING, STRAGGLING_SECONDS, TWICE, UNHEARD
from argosy.testing.strike import Strike
from argosy.testing.ways import Slow

BLOCKED_SECONDS = (0.3, 5.0)
FORGETS_SECONDS = (0.7, 1.5)  # from a partition to a restart: when one of the two has lost the other's support
DEPOSED_SECONDS = (1.2, 2.5)  # until others lead in a node's place
LOOSE_SECONDS = (0.5, 5.0)
LOSS_MAX = 0.2
STRAY_MAX = 0.3
SLOW_SECONDS = (0.5, 5.0)
SLOW_FACTOR = (5.0, 200.0)
FADING_SECONDS = (0.3, 1.5)  # from slow to silent
FADING_FACTOR = (50.0, 300.0)
NARROW_BYTES = (2_000, 5_000, 20_000, 100_000)  # a second

Pairs = list[tuple[str, str]]


def isolate(strike: Strike) -> str:
    """Two-way: some nodes from all others, clients on either side or none."""
    nodes = strike.node_names()
    alone = strike.chance.sample(nodes, strike.chance.randint(1, max(1, len(nodes) // 2)))
    apart = [
        name for name in strike.cluster.names() if name not in alone and (name in nodes or strike.chance.random() < 0.5)
    ]
    seconds = _block(strike, _both_ways([(one, other) for one in alone for other in apart]))
    return f"{' '.join(alone)} and {' '.join(apart)} are apart for {seconds:.2f} s"


def block_one_way(strike: Strike) -> str:
    """Some ways to or from one node; or what follows a hand-over does not come through."""
    if strike.chance.random() < 0.6:
        return _cut_transfer(strike)
    source = strike.chance.choice(strike.node_names())
    ways: Pairs = []
    for name in strike.cluster.names():
        if name != source and strike.chance.random() < 0.6:
            ways.append((source, name) if strike.chance.random() < 0.5 else (name, source))
    if not ways:
        return ""
    seconds = _block(strike, ways)
    return f"{', '.join(f'{one} → {other}' for one, other in ways)} blocked for {seconds:.2f} s"


def _cut_transfer(strike: Strike) -> str:
    """The old leader hears nothing of the new one (P5), or the new one gets no ticks from who leads group 0 (L2)."""
    cluster, unheard = strike.cluster, strike.chance.random() < 0.5

    def cut(old: int, new: int) -> None:
        one, other = (cluster.nodes[node - 1].name for node in (new, old if unheard else cluster.safety.leads(0)))
        cluster.note(f"cut transfer: {one} → {other} blocked for {_block(strike, [(one, other)]):.2f} s")

    cluster.safety.on_transfer = cut
    cluster.orders["move leader"](strike.chance)
    return f"ordered to move a leader, and the next one will not reach {'its forerunner' if unheard else 'group 0'}"


def part_two(strike: Strike) -> str:
    """Two nodes do not reach each other, or only one way, and both reach all others."""
    nodes = strike.node_names()
    if len(nodes) < 2:
        return ""
    one, other = strike.chance.sample(nodes, 2)
    ways = [(one, other)] if strike.chance.random() < 0.4 else [(one, other), (other, one)]
    strike.after(FORGETS_SECONDS, lambda: _start_again(strike, one, other))
    return f"{one} {'→' if len(ways) == 1 else '↔'} {other} blocked for {_block(strike, ways):.2f} s"


def _start_again(strike: Strike, *parted: str) -> None:
    """Another node is killed and is back at once: what it has promised to one of the two still binds it (P6)."""
    others = [node for node in strike.cluster.nodes if node.up and node.name not in parted]
    if others and strike.chance.random() < 0.5:
        node = strike.chance.choice(others)
        node.crash()
        node.restart()
        strike.cluster.note(f"part two: {node} has started again")


def part(strike: Strike, *nodes: int) -> str:
    """These two nodes, by their numbers, do not reach each other."""
    one, other = (strike.cluster.nodes[node - 1].name for node in nodes)
    return f"{one} ↔ {other} blocked for {_block(strike, [(one, other), (other, one)]):.2f} s"


def bridge(strike: Strike) -> str:
    """Two halves that reach each other only by way of one node, which reaches everybody."""
    nodes = strike.node_names()
    if len(nodes) < 3:
        return ""
    middle, *rest = strike.chance.sample(nodes, len(nodes))
    half = strike.chance.randint(1, len(rest) - 1)
    left, right = rest[:half], rest[half:]
    seconds = _block(strike, _both_ways([(one, other) for one in left for other in right]))
    return f"{' '.join(left)} and {' '.join(right)} meet only at {middle} for {seconds:.2f} s"


def cut_a_link(strike: Strike) -> str:
    """One link breaks; it may be made again at once."""
    links = strike.network.links()
    if not links:
        return ""
    link = strike.chance.choice(links)
    said = f"{strike.network.describe(link)} is cut"
    strike.network.hang_up(link, tell=True)
    return said


def lose_frames(strike: Strike) -> str:
    """Loose frames do not arrive."""
    return _loosen(strike, LOST, LOSS_MAX)


def double_frames(strike: Strike) -> str:
    """Loose frames arrive again later."""
    return _loosen(strike, TWICE, STRAY_MAX)


def disorder_frames(strike: Strike) -> str:
    """Loose frames arrive later than those after them."""
    return _loosen(strike, ASTRAY, STRAY_MAX)


def stragglers(strike: Strike) -> str:
    """Requests and replies come when their senders have sent others, and a range splits meanwhile (F3, M4, C4)."""
    strike.after(STRAGGLING_SECONDS, lambda: strike.cluster.orders["split"](strike.chance))
    return _loosen(strike, STRAGGLING, STRAY_MAX, "frames of requests and replies")


def lose_answers(strike: Strike) -> str:
    """Links break just as a reply is to leave: who asked does not learn what was done (F2, F3, C4)."""
    return _loosen(strike, SEVERED, 1.0, "replies that tell a node what was done")


def lose_support(strike: Strike) -> str:
    """Leases end while Raft goes on, so reads take rounds; at a leader with a slow disk these wait for their index."""
    return f"{_loosen(strike, UNHEARD, 1.0, 'support frames')}; {slow_disk(strike)}"


def lose_entries(strike: Strike) -> str:
    """Who was cut off, with entries that nobody else has, hears of commits before he gets the right ones (Raft 5.3)."""
    name, *others = strike.chance.sample(strike.node_names(), len(strike.node_names()))
    cut = strike.network.block(_both_ways([(name, other) for other in others]))

    def back() -> None:
        strike.cluster.note(f"lose entries: {_loosen(strike, EMPTIED, 1.0, 'Appends')}")
        strike.network.open(cut)

    return f"{name} is cut off for {strike.after(DEPOSED_SECONDS, back):.2f} s, and then Appends lose their entries"


def slow_way(strike: Strike) -> str:
    """The ways between two stations, or one of them, take many times as long."""
    factor = strike.chance.uniform(*SLOW_FACTOR)
    return _slow(strike, Slow(factor=factor), f"{factor:.0f} times as slow")


def fade(strike: Strike) -> str:
    """A node's ways grow slow, then nothing more gets through: the last that either side hears is old (P2, P4)."""
    name, *others = strike.chance.sample(strike.node_names(), len(strike.node_names()))
    ways = _both_ways([(name, other) for other in others])
    slow = Slow(factor=strike.chance.uniform(*FADING_FACTOR))
    strike.network.slow.update(dict.fromkeys(ways, slow))

    def cut() -> None:
        _quicken(strike, ways, slow)
        strike.cluster.note(f"fade: {name} is cut off for {_block(strike, ways):.2f} s")

    return f"{name} is {slow.factor:.0f} times as slow, and is cut off in {strike.after(FADING_SECONDS, cut):.2f} s"


def narrow_way(strike: Strike) -> str:
    """So many bytes a second get through."""
    rate = strike.chance.choice(NARROW_BYTES)
    return _slow(strike, Slow(bytes_per_second=rate), f"{rate:,} bytes a second")


def _both_ways(pairs: Pairs) -> Pairs:
    return pairs + [(other, one) for one, other in pairs]


def _block(strike: Strike, ways: Pairs) -> float:
    """For how many seconds."""
    cut = strike.network.block(ways)
    return strike.after(BLOCKED_SECONDS, lambda: strike.network.open(cut))


def _loosen(strike: Strike, what: str, most: float, frames: str = "Raft and support frames") -> str:
    shares = strike.network.shares
    shares[what] = share = strike.chance.uniform(0.01, most)

    def stop() -> None:
        if shares.get(what) == share:
            del shares[what]

    return f"{share:.0%} of {frames} {what} for {strike.after(LOOSE_SECONDS, stop):.2f} s"


def _slow(strike: Strike, slow: Slow, how: str) -> str:
    one = strike.chance.choice(strike.node_names())
    other = strike.chance.choice([name for name in strike.cluster.names() if name != one])
    ways = [(one, other), (other, one)][: strike.chance.choice((1, 2))]
    strike.network.slow.update(dict.fromkeys(ways, slow))
    seconds = strike.after(SLOW_SECONDS, lambda: _quicken(strike, ways, slow))
    return f"{one} {'→' if len(ways) == 1 else '↔'} {other}, {how} for {seconds:.2f} s"


def _quicken(strike: Strike, ways: Pairs, slow: Slow) -> None:
    """These ways are not slow any more, unless they have become so in another manner since."""
    for way in ways:
        if strike.network.slow.get(way) is slow:
            del strike.network.slow[way]


FAULTS = {
    "isolate": (4, isolate),
    "block one way": (3, block_one_way),
    "part two": (3, part_two),
    "bridge": (3, bridge),
    "cut a link": (2, cut_a_link),
    "lose frames": (2, lose_frames),
    "double frames": (2, double_frames),
    "disorder frames": (2, disorder_frames),
    "stragglers": (3, stragglers),
    "lose answers": (3, lose_answers),
    "lose support": (2, lose_support),
    "lose entries": (2, lose_entries),
    "slow way": (1, slow_way),
    "narrow way": (2, narrow_way),
    "fade": (1, fade),
}
