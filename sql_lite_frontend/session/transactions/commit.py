"""The steps of a SQL transaction before and after the commit of its writes."""

from functools import partial

from argosy.node.base.coroutine import Coro
from argosy.sql.executor.references.enforcement import recheck_constraints, run_deferred_checks
from argosy.sql.executor.transaction_state import TransactionState
from argosy.sql.session.loading import mark_first_write, reclaim
from argosy.sql.session.resources import EngineResources
from argosy.sql.session.statement_runs import run_statement
from argosy.sql.session.temporary import prepare_temporary_commit
from argosy.sql.session.transactions.records import Cancellation
from argosy.sql.statements.index import run_backfill
from argosy.sql.statements.table import purge_dropped
from argosy.txn.client.revalidation import next_snapshot
from argosy.txn.protocol.errors import OutcomeUnknown
lazy from argosy.sql.statements.privileges.users import store_edits


def prepare_commit(state: TransactionState, engine: EngineResources) -> Coro[bool]:
    """Run the deferred checks, and tell the commit what it has to validate. Returns whether there are writes."""
    session = state.session
    transaction = state.transaction
    if state.deferred_checks:
        yield from run_statement(_run_deferred_checks, state)
    if session.temporary_schema:
        yield from prepare_temporary_commit(state)
    if state.is_read_committed:
        state.offer_snapshot_to_commit()
        next_snapshot(transaction)  # The last statement's own reads are no dependencies.
        if state.rechecks:
            state.catalog.recheck_constraints = partial(recheck_constraints, state)
    if state.outbox is not None:
        yield from session.publish(state.outbox, transaction)
    if state.catalog.is_empty:
        yield from mark_first_write(state, engine)
    state.prepare_commit()
    if transaction.loading is not None:
        yield from state.catalog.prepare_commit(transaction)
        yield from transaction.loading.prepare_commit()
    if not transaction.has_writes:
        return False
    for each in session.participants:
        yield from each.before_commit(transaction.published)
    return True


def _run_deferred_checks(state: TransactionState) -> Coro[None]:
    return (yield from run_deferred_checks((yield from state.current_schema()), state, at_commit=True))


def audited_commit(commit: Coro[object], state: TransactionState) -> Coro[None]:
    """Run a commit, and log the transaction's schema changes unless it has certainly failed."""

    def log(result: str) -> None:
        for statement in state.pending.audited:
            state.session.backend.audit.changed(statement, result)

    try:
        yield from commit
    except OutcomeUnknown, GeneratorExit:
        log("unknown")
        raise
    log("committed")


def after_commit(state: TransactionState, engine: EngineResources, cancellation: Cancellation) -> Coro[None]:
    """Do the work that a commit has left: store roles, purge unused and dropped data, and backfill or check indexes."""
    pending = state.pending
    session = state.session
    if engine.ended_leases:
        yield from reclaim(engine, session.progress)
    if pending.role_edits:
        yield from store_edits(state)
    if pending.backfill is not None:  # It can be cancelled, and the same statement resumes it.
        cancellation.is_committing = False
    if pending.needs_cleanup:
        yield from purge_dropped(engine.database, session.progress, pending.dropped_storage)
    if pending.backfill is not None:
        yield from run_backfill(
            pending.backfill, engine.database, session.locker, engine.schemas, engine.rng, session.progress
        )
    for table in pending.checked_tables:
        yield from engine.checks.finish(table, session.warn)
    if pending.advances_checks:
        yield from engine.checks.advance_now(session)
