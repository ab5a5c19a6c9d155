"""Single-decree Paxos: three acceptors choose one value. Argosy does not use this code.

Raft solves the same problem for each log entry. A term is a ballot, and an election is phase 1 for the whole log.
"""

from dataclasses import dataclass, field

from examples.consensus.claims import claim


@dataclass
class Acceptor:
    """An acceptor, which must keep `promised` and `accepted` on disk."""

    name: str
    promised: int = 0
    accepted: tuple[int, str] | None = None  # the ballot and the value

    def prepare(self, ballot: int) -> bool:
        """Phase 1: promise to refuse all lower ballots."""
        if ballot <= self.promised:
            return False
        self.promised = ballot
        return True

    def accept(self, ballot: int, value: str) -> bool:
        """Phase 2: accept a value, unless a higher ballot has a promise."""
        if ballot < self.promised:
            return False
        self.promised, self.accepted = ballot, (ballot, value)
        return True


@dataclass
class Paxos:
    """The acceptors, and each value that a majority of them has accepted in one ballot."""

    acceptors: list[Acceptor] = field(default_factory=lambda: [Acceptor(name) for name in "ABC"])
    chosen: set[str] = field(default_factory=set)

    def phase_1(self, ballot: int, wish: str, reach: str = "ABC", adopt: bool = True) -> str | None:
        """Collect promises from the acceptors in `reach`. Returns the value to propose, or None without a majority."""
        promises = [each for each in self.acceptors if each.name in reach and each.prepare(ballot)]
        print(f"  prepare({ballot}): promised by {_names(promises)}")
        if 2 * len(promises) <= len(self.acceptors):
            return None
        earlier = [each.accepted for each in promises if each.accepted]
        if not earlier:
            return wish
        # Any two majorities share an acceptor. If a value is chosen, it is therefore the one with the highest ballot.
        earlier_ballot, value = max(earlier)
        reaction = "adopts" if adopt else "ignores"
        print(f"  the proposer learns of {value!r} from ballot {earlier_ballot}, and {reaction} it")
        return value if adopt else wish

    def phase_2(self, ballot: int, value: str | None, reach: str = "ABC") -> None:
        """Ask the acceptors in `reach` to accept the result of phase 1."""
        if value is None:
            return
        votes = [each for each in self.acceptors if each.name in reach and each.accept(ballot, value)]
        print(f"  accept({ballot}, {value!r}): accepted by {_names(votes)}")
        if 2 * len(votes) > len(self.acceptors):
            self.chosen.add(value)


def _names(acceptors: list[Acceptor]) -> str:
    return ", ".join(each.name for each in acceptors) or "nobody"


def two_proposers(adopt: bool) -> set[str]:
    """Let one proposer reach only A and B, and a later one only B and C. Returns the chosen values."""
    paxos = Paxos()
    paxos.phase_2(1, paxos.phase_1(1, "red", "AB"), "AB")
    paxos.phase_2(2, paxos.phase_1(2, "blue", "BC", adopt), "BC")
    return paxos.chosen


print("One proposer wants red, and a later one wants blue:")
claim("a proposer that adopts the accepted value keeps the choice", two_proposers(adopt=True) == {"red"})

print("The same, but the second proposer insists on blue:")
claim("a proposer that ignores the accepted value makes two choices", two_proposers(adopt=False) == {"red", "blue"})

print("Two proposers duel. Each prepares a higher ballot just before the other's phase 2:")
paxos = Paxos()
value = paxos.phase_1(1, "red")
for ballot in range(2, 7):
    next_value = paxos.phase_1(ballot, "red" if ballot % 2 else "blue")
    paxos.phase_2(ballot - 1, value)
    value = next_value
claim("duelling proposers choose nothing, for as long as they keep it up", not paxos.chosen)

print("One of them backs off, as a random timeout would make it:")
paxos.phase_2(6, value)
claim("a proposer that is left alone finishes", paxos.chosen == {"blue"})
