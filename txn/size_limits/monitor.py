"""The tasks of a node for size limits."""

from contextlib import suppress
from typing import Final

from argosy.node.admission.disk import DiskAdmission
from argosy.node.base.coroutine import Coro, Sleep
from argosy.ranges.base.keys import SQL_SPACE
from argosy.ranges.placement.catalog.state_machine import ClusterCatalog
from argosy.ranges.placement.protocol.messages import FullDatabase
from argosy.ranges.routing.router import Router
from argosy.txn.client.database import KvDatabase
from argosy.txn.protocol.errors import ArgosyError
lazy from argosy.txn.size_limits.enforcement import FullTables, find_full_databases

MEASURE_SECONDS: Final = 10.0


def monitor_sizes(router: Router, catalog: ClusterCatalog, term: int) -> Coro[None]:
    """Measure for one term of the placement driver. This takes no timestamp, so an idle cluster stays idle."""
    yield Sleep(MEASURE_SECONDS)
    database = KvDatabase(router, SQL_SPACE)
    # A write can arrive just after the measurement at its timestamp, so each timestamp gets a second one.
    measured_ts = confirmed_ts = 0
    while catalog.is_leader_in(term) and (leader := catalog.leader_state) is not None:
        read_ts = leader.window.read_ts
        # A backup may hold more than its limits allow, and must be restored all the same.
        if not catalog.is_restoring and (read_ts != confirmed_ts or leader.full_databases):
            snapshot = database.read_at(read_ts)
            with suppress(ArgosyError):
                leader.full_databases = yield from find_full_databases(snapshot, leader.full_databases or ())
                confirmed_ts = measured_ts
                measured_ts = read_ts
            snapshot.rollback()
        yield Sleep(MEASURE_SECONDS)


def enforce_sizes(admission: DiskAdmission, full: tuple[FullDatabase, ...] | None) -> None:
    """Apply the reply to a heartbeat. None comes from a leader that has not measured yet, and changes nothing."""
    if full:
        admission.set_size_check(FullTables(full).refusal)
    elif full is not None:
        admission.set_size_check(None)
