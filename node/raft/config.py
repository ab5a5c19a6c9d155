"""Constants and settings of the Raft core. Nodes run with these defaults, which `NodeSettings` inherits."""

from dataclasses import dataclass
from typing import Final

ENTRIES_PER_APPEND_MAX: Final = 1024  # A receiver refuses an Append with more entries.
HEARTBEAT_EPSILON = 1e-6  # The rounding tolerance, as a fraction of the heartbeat interval.
# Applying a command of up to this size costs a follower less than the fixed overhead around it.
SMALL_COMMAND_BYTES = 512
FOLLOWER_READ_MEMORY_SECONDS: Final = 30.0  # A group defers no follower for this long after a follower read.
REPEAT_PASSES: Final = 4  # A steady leader repeats an unanswered heartbeat after so many passes.
HEARTBEAT_STRETCH_MAX: Final = 3  # Followers would probe a leader that is silent for longer.


@dataclass(frozen=True, slots=True)
class RaftSettings:
    """The settings of a Raft core. The rules that they name are in docs/internals/replication.md."""

    heartbeat_seconds: float = 0.1
    election_seconds_min: float = 0.6  # The timeout is random, between this and twice this.
    election_seconds_max: float = 4.0  # The limit of the backoff after unanswered elections.
    entries_per_append_max: int = ENTRIES_PER_APPEND_MAX
    append_bytes_max: int = 1 << 20  # A larger entry is sent in an Append of its own.
    in_flight_appends_max: int = 64  # The limit per follower.
    # The limit per follower, which the first Append may exceed. It is small because many groups share a connection,
    # and catching up a returning node in all of them at once must not overload it.
    in_flight_bytes_max: int = 2 << 20
    # The number of small entries that a follower applies together, so that they share the fixed cost of applying.
    apply_batch_entries_max: int = 10
    pre_vote: bool = True
    support_seconds: float = 0.7  # The support duration D, and the restart grace period (rule P6).
    unsupported_seconds_max: float = 0.5  # A leader without a quorum's support steps down after this (rule Z6).
    # Whether an uninitialized replica ignores leaders at first, since a pending split may initialize it.
    uninitialized_waits: bool = True
    idle_seconds: float = 0.2  # A group quiesces after this idle time (rule Z1). It is short because waking is cheap.
    leader_probe_seconds: float = 0.3  # The interval between probes of a silent leader (rule Z4).
    election_spread_seconds: float = 0.3  # Elections after a withdrawal are spread over this (rule Z5).
    # The limit per node (rule Z5). An election costs each node of the group about 0.5 ms.
    campaigns_per_second_max: float = 1000
    transfer_seconds: float = 1.0  # The timeout of a leadership transfer (rule P5).
    disk_stall_seconds: float = 2.0  # A leader whose log writes stall for this long steps down.

    def __post_init__(self) -> None:
        assert 0 < 2 * self.heartbeat_seconds < self.election_seconds_min, "election timeout must exceed two heartbeats"
        assert self.entries_per_append_max > 0, "entries_per_append_max must be positive"
        assert self.append_bytes_max > 0, "append_bytes_max must be positive"
        assert self.in_flight_appends_max > 0, "in_flight_appends_max must be positive"
        assert self.in_flight_bytes_max > 0, "in_flight_bytes_max must be positive"
        assert self.campaigns_per_second_max > 0, "campaigns_per_second_max must be positive"

    def next_heartbeat(self, now: float, stretch: int = 1) -> float:
        """Return the time of the next heartbeat, at most `stretch` times `heartbeat_seconds` from now.

        Heartbeats are aligned to multiples of the interval, so that all groups of a node send theirs together. If `now`
        is such a multiple, the result is the following one.
        """
        interval = stretch * self.heartbeat_seconds
        return (now / interval + HEARTBEAT_EPSILON) // 1 * interval + interval

    @property
    def stalled_heartbeats_max(self) -> int:
        """The number of heartbeats for which the leader's log writes may stall."""
        return max(2, round(self.disk_stall_seconds / self.heartbeat_seconds))
