"""The division of a node's file descriptors between clients and everything else.

Clients get what is left after a reserve for other nodes, data files, child processes and handshakes. The reserve lets
the node complete a handshake when all client slots are taken, and so tell a returning peer from a surplus client.
"""

import resource
from typing import Final

from argosy.node.base.config import PENDING_HANDSHAKES_MAX
from argosy.node.base.records import Record

RESERVE_MIN: Final = 80
RESERVE_MAX: Final = 1024
HANDSHAKES_MIN: Final = 16  # These are part of the reserve.
UNLIMITED: Final = 1 << 20


class DescriptorBudget(Record):
    """The limits that follow from a process's limit on open files."""

    limit: int

    @property
    def clients_max(self) -> int:
        """The number of client connections that the node accepts. A tiny limit still leaves room for a few."""
        reserve = min(max(RESERVE_MIN, self.limit // 8), RESERVE_MAX)
        return max(self.limit - reserve, self.limit // 8)

    def handshakes_max(self, clients: int) -> int:
        """Return how many incoming handshakes may be in progress. They may also use the free client slots."""
        return min(PENDING_HANDSHAKES_MAX, HANDSHAKES_MIN + max(0, self.clients_max - clients))

    def refusal(self, node: int) -> str:
        """Return the reason that a surplus client is given."""
        return (
            f"node {node} has reached its limit of {self.clients_max} client connections; close idle connections, or "
            f"raise the node's limit of {self.limit} open files (ulimit -n)"
        )


def descriptor_budget() -> DescriptorBudget:
    """Return the budget for the present limit, which an operator may change while the process runs."""
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[0]
    return DescriptorBudget(UNLIMITED if limit == resource.RLIM_INFINITY else limit)
