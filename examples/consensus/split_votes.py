"""Random election timeouts make split votes rare.

If all timers expire together, every node votes for itself, and the term ends without a leader.
"""

from examples.consensus.claims import claim
from examples.consensus.raft_group import RaftGroup

SEEDS = 200


def first_vote_splits(seed: int, spread: float) -> bool:
    """Return whether a new group of five nodes elects no leader in term 1."""
    group = RaftGroup(5, seed, spread=spread, quiet=True)
    group.run(10, until=lambda: bool(group.leaders()) or any(raft.term > 1 for raft in group.nodes.values()))
    return not group.leaders()


print("Three nodes whose timeout is exactly 600 ms:")
group = RaftGroup(3, spread=0)
group.run(2)
claim("with equal timeouts, three terms pass without a leader", not group.leaders() and group.nodes[1].term == 3)

print(f"Five nodes, {SEEDS} seeds for each row:\n\n  timeout (ms)  split votes")
shares = {}
for spread in (0.0, 0.01, 0.05, 0.2, 1.0):
    shares[spread] = sum(first_vote_splits(seed, spread) for seed in range(SEEDS)) / SEEDS
    print(f"  600 to {600 * (1 + spread):<6.0f} {shares[spread]:>11.1%}")
claim("timeouts from 600 to 1200 ms split fewer than 2 % of the votes", shares[1.0] < 0.02 and shares[0.0] == 1)
