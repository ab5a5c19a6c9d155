"""ReadIndex (thesis 6.4): read tokens, and the leadership rounds that answer them.

Owns the batching: at most one round is under way, and the tokens that come meanwhile share the next one.
An answer belongs to one round (traps 5). Does not send (node/raft/leader.py). Read next: node/raft/lease.py.
"""


class ReadIndexQueue:
    """The tokens of one leadership.

    1. A token is in exactly one of `waiting`, `begun`, `done`.
    2. A round is begun after each of its tokens came; its index is the commit index at that moment.
    """

    __slots__ = ("confirmed", "in_flight", "index", "round", "waiting")

    def __init__(self) -> None:
        self.round = 0
        self.index = 0
        self.waiting: tuple[int, ...] = ()  # tuples: what is empty, as in each idle group, costs nothing
        self.in_flight: tuple[int, ...] = ()
        self.confirmed: tuple[tuple[int, int], ...] = ()  # (token, index): confirmed, the index not yet applied

    def start_round(self, commit: int) -> None:
        """All waiting tokens enter a new round."""
        assert not self.in_flight, "one round at a time"
        self.round += 1
        self.index = commit
        self.in_flight, self.waiting = self.waiting, ()

    def confirm_round(self) -> None:
        """A quorum has answered the round that is under way."""
        self.confirmed += tuple((token, self.index) for token in self.in_flight)
        self.in_flight = ()

    def take_ready(self, applied: int) -> list[tuple[int, int]]:
        """The confirmed tokens whose index is applied."""
        ready = [each for each in self.confirmed if each[1] <= applied]
        if ready:
            self.confirmed = tuple(each for each in self.confirmed if each[1] > applied)
        return ready

    def pending_tokens(self) -> list[int]:
        """All tokens that are not answered yet."""
        return [token for token, _ in self.confirmed] + [*self.in_flight, *self.waiting]
