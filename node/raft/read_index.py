"""The queue of ReadIndex requests (thesis 6.4).

At most one round is in flight, and the tokens that arrive meanwhile share the next one. Rounds are numbered, so that a
late reply to an earlier round cannot confirm a newer read.
"""


class ReadIndexQueue:
    """The read tokens of one leader in one term.

    1. A token is in exactly one of `waiting`, `in_flight` and `confirmed`.
    2. A round starts after all its tokens arrived. Its read index is the commit index at the start.
    """

    __slots__ = ("confirmed", "in_flight", "index", "round", "waiting")

    def __init__(self) -> None:
        self.round = 0
        self.index = 0
        self.waiting: tuple[int, ...] = ()  # Tuples, because an empty one costs an idle group no memory.
        self.in_flight: tuple[int, ...] = ()
        # The (token, index) pairs that wait for the index to be applied.
        self.confirmed: tuple[tuple[int, int], ...] = ()

    def start_round(self, commit: int) -> None:
        """Move all waiting tokens into a new round."""
        assert not self.in_flight, "a ReadIndex round is already in flight"
        self.round += 1
        self.index = commit
        self.in_flight, self.waiting = self.waiting, ()

    def confirm_round(self) -> None:
        """Record that a quorum has answered the round in flight."""
        self.confirmed += tuple((token, self.index) for token in self.in_flight)
        self.in_flight = ()

    def take_ready(self, applied: int) -> list[tuple[int, int]]:
        """Remove and return the confirmed (token, index) pairs whose index is applied."""
        ready = [each for each in self.confirmed if each[1] <= applied]
        if ready:
            self.confirmed = tuple(each for each in self.confirmed if each[1] > applied)
        return ready

    def pending_tokens(self) -> list[int]:
        """Return all tokens that have not been answered."""
        return [token for token, _ in self.confirmed] + [*self.in_flight, *self.waiting]
