"""The delays between dials to a node that does not answer. Nodes and clients share this logic, which does no I/O.

A dial to a closed port costs its target nothing, so that delay stays short. A restarted node is then found soon, and an
empty node notices that a cluster expects another at its address (argosy/runtime/local_node.py). A dial whose handshake
is rejected costs the target a TLS handshake, so that delay grows much further.
"""

from collections.abc import Callable
from typing import Final

REDIAL_SECONDS: Final = 0.2  # The first delay.
CLOSED_GROWTH: Final = 1.1
CLOSED_SECONDS_MAX: Final = 0.6
REJECTED_GROWTH: Final = 2.0
REJECTED_SECONDS_MAX: Final = 5.0
JITTER: Final = 0.25  # Each delay is shortened by a random fraction up to this, which keeps dialers apart.


class RedialBackoff:
    """The present delay for each node whose last dial has failed."""

    def __init__(self, rng: Callable[[], float]) -> None:
        self._rng = rng
        self._delays: dict[int, tuple[float, float]] = {}  # The delay without and with its jitter.

    def delay(self, node: int) -> float:
        """Return the seconds to wait before the next dial."""
        delays = self._delays.get(node)
        return REDIAL_SECONDS if delays is None else delays[1]

    def record_failure(self, node: int, rejected: bool) -> None:
        """Lengthen the delay after a failed dial. `rejected` is that of the `Disconnected` event."""
        growth, limit = (REJECTED_GROWTH, REJECTED_SECONDS_MAX) if rejected else (CLOSED_GROWTH, CLOSED_SECONDS_MAX)
        seconds = min(self._delays[node][0] * growth, limit) if node in self._delays else REDIAL_SECONDS
        self._delays[node] = seconds, seconds * (1 - JITTER * self._rng())

    def reset(self, node: int) -> None:
        """Forget the failures, because the node has connected or has a new address."""
        self._delays.pop(node, None)
