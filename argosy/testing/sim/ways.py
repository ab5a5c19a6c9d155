"""What the ways between simulated stations are like: how long a frame takes, how large it is.

Owns `Ways` (one per run) and `Slow` (a way that is slow for a while). Does not own order, loss or partitions.
Read next: argosy/testing/sim/network.py.
"""

from dataclasses import dataclass
from random import Random
from typing import Any

ROW_OVERHEAD_BYTES = 40  # of a frame's row, beside its byte strings: about
LATENCY_SECONDS_MAX = 5.0  # a link on which a frame took longer than that would be given up, as TCP does


@dataclass(frozen=True, slots=True)
class LinkModel:
    """How long a frame takes from one station to another, in seconds.

    `least` is drawn once for each pair of stations; each frame takes up to `spread` times that more. Some share has
    a hiccup, which holds up all behind it: any length up to the longest is as likely (`power` 1), or nearly all are
    short and few are very long (a larger power).
    """

    name: str
    base_latency_range: tuple[float, float]
    jitter: float
    spike_probability: float
    spike_seconds: float
    spike_exponent: float

    def sample_latency(self, base_latency: float, rng: Random) -> float:
        """For one frame."""
        seconds = base_latency * (1.0 + self.jitter * rng.random())
        if rng.random() < self.spike_probability:
            seconds += self.spike_seconds * rng.random() ** self.spike_exponent
        return seconds


LAN = LinkModel("near", (0.0003, 0.0003), 4.0, 0.002, 0.08, 1.0)
WAN = LinkModel("far", (0.002, 0.03), 0.3, 0.004, 0.15, 1.0)
JITTERY = LinkModel("uneven", (0.0003, 0.002), 4.0, 0.03, 1.5, 5.0)


def random_link_model(seed: int) -> LinkModel:
    """Those of a seed's run: as in one room most of the time."""
    return Random(f"ways of {seed}").choices((LAN, WAN, JITTERY), (4, 1, 1))[0]


@dataclass(slots=True)
class Slowdown:
    """A way that is slow: everything takes `factor` times as long, and at most so many bytes a second get through.

    A frame with a hiccup is not held up for minutes by that, or the way would be slow long after its time.
    """

    factor: float = 1.0
    bytes_per_second: float = 0.0  # 0: any number
    busy_until: float = 0.0  # when what was sent before is through

    def delivery_seconds(self, now: float, latency: float, payload: Any) -> float:
        """How long a frame that is sent now takes."""
        latency = min(latency * self.factor, max(latency, LATENCY_SECONDS_MAX))
        if not self.bytes_per_second:
            return latency
        self.busy_until = max(now, self.busy_until) + frame_bytes(payload) / self.bytes_per_second
        return self.busy_until - now + latency


def frame_bytes(payload: Any) -> int:
    """About how many bytes a frame's payload has on the wire."""
    if isinstance(payload, bytes):
        return ROW_OVERHEAD_BYTES + len(payload)
    if isinstance(payload, tuple | list):
        return sum(frame_bytes(each) for each in payload if not isinstance(each, int)) or ROW_OVERHEAD_BYTES
    return ROW_OVERHEAD_BYTES
