"""The rule that a node does not listen without TLS while access control needs it.

Without TLS, nothing identifies a client of the node's own port. `--gateway-only` accepts that, and the rules record it.
"""

from contextlib import suppress
from functools import partial
from typing import Final

from argosy.node.base.config import PD_GROUP_ID
from argosy.node.base.coroutine import Coro, Sleep
from argosy.node.base.errors import NodeError
from argosy.node.raftstore.store import Store
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.routing.router import Router
from argosy.txn.access import editing
from argosy.txn.protocol.errors import OPERATION_ERRORS

REFUSAL: Final = (
    "this cluster has access control, which a node cannot enforce without TLS; start the node with --tls-dir "
    "(tls_dir=... in Python), or run `argosy start --gateway-only` to require passwords only at the gateways"
)
ATTEMPT_SECONDS: Final = 10.0
RETRY_SECONDS: Final = 0.5


def require_tls_if_needed(store: Store, router: Router) -> None:
    """Raise `NodeError` if the node's own replica of the rules needs TLS, and stop the node if the current rules do."""
    replica = store.replicas.by_group.get(PD_GROUP_ID)
    if replica is not None and isinstance(replica.machine, ClusterCatalog) and replica.machine.access.rules.needs_tls:
        raise NodeError(REFUSAL)
    store.start_task(_check_current_rules(store, router))


def _check_current_rules(store: Store, router: Router) -> Coro[None]:
    while True:
        with suppress(*OPERATION_ERRORS):
            if (yield from editing.read_rules(router, ATTEMPT_SECONDS)).needs_tls:
                store.stop_reason = REFUSAL
            return
        yield Sleep(RETRY_SECONDS)


def record_gateway_only(router: Router) -> Coro[None]:
    """Store `--gateway-only` in the rules, as soon as the placement driver responds."""
    while True:
        with suppress(*OPERATION_ERRORS):
            yield from editing.change_rules(router, partial(editing.set_gateway_only, True), ATTEMPT_SECONDS)
            return
        yield Sleep(RETRY_SECONDS)
