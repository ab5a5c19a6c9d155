"""PostgreSQL as a subject, which can also visit its rows and foreign keys in other orders."""

import psycopg
from psycopg.pq import TransactionStatus

from tests.postgres_differential.histories.model import TABLE_NAMES, Step
from tests.postgres_differential.histories.subjects import FAILED, IDLE, IN_TRANSACTION, Outcome, Subject, format_rows

# Without index scans, the heap alone decides the order of the rows.
SETTINGS = dict.fromkeys(("fsync", "jit", "enable_indexscan", "enable_bitmapscan", "synchronous_commit"), "off")
SETTINGS["log_min_messages"] = "fatal"
STATUSES = {TransactionStatus.IDLE: IDLE, TransactionStatus.INTRANS: IN_TRANSACTION, TransactionStatus.INERROR: FAILED}
ORDERS = ("id", "id DESC", *(f"md5(id::text || {salt})" for salt in range(6)))
# A join can return its rows in an order of its own, so the orders also take turns with these.
JOIN_METHODS = ("nestloop", "hashjoin", "mergejoin")
# The rows are inserted again, while neither triggers nor NOT VALID checks apply. CLUSTER would refuse pending checks.
REORDER_ROWS = """DO $$ DECLARE columns text; checks int; target regclass := to_regclass('{table}'); BEGIN
    IF target IS NULL THEN RETURN; END IF;
    SELECT string_agg(attname, ', ') INTO columns FROM pg_attribute
        WHERE attrelid = target AND attnum > 0 AND NOT attisdropped AND attgenerated = '';
    SELECT relchecks INTO checks FROM pg_class WHERE oid = target;
    UPDATE pg_class SET relchecks = 0 WHERE oid = target;
    SET session_replication_role = replica;
    EXECUTE format('WITH d AS (DELETE FROM {table} RETURNING *) '
        || 'INSERT INTO {table} (%1$s) SELECT %1$s FROM d ORDER BY {order}', columns);
    RESET session_replication_role;
    UPDATE pg_class SET relchecks = checks WHERE oid = target;
END $$"""
# Foreign keys act in the order of the names of their triggers, which contain an OID and so change with a dump.
REORDER_FOREIGN_KEYS = """DO $$ DECLARE t record; BEGIN
    FOR t IN SELECT g.tgname, g.tgrelid::regclass, md5(c.conname || {salt}) || g.tgtype AS suffix
        FROM pg_trigger g JOIN pg_constraint c ON c.oid = g.tgconstraint WHERE c.contype = 'f'
    LOOP
        EXECUTE format('ALTER TRIGGER %I ON %s RENAME TO %I', t.tgname, t.tgrelid, left(t.tgname, 23) || t.suffix);
    END LOOP;
END $$"""
# This leaves RESTRICT and the actions. The update of pg_class makes the session read the triggers again.
DISABLE_CHECKS = """UPDATE pg_trigger SET tgenabled = 'D' WHERE tgfoid::regproc::text ~ 'RI_FKey_(check|noaction)';
UPDATE pg_class SET relhastriggers = true WHERE relhastriggers"""


class Postgres(Subject):
    """A connection of a superuser to a server with SETTINGS."""

    def __init__(self, connection: psycopg.Connection) -> None:
        super().__init__()
        self._connection = connection
        self._notices: list[str] = []
        connection.prepare_threshold = None
        connection.add_notice_handler(lambda notice: self._notices.append(notice.message_primary))

    def reset(self) -> None:
        """Empty the database. Dead rows in the catalog would make each history slower than the last."""
        super().__init__()
        for text in ("ROLLBACK", "DISCARD ALL", "DROP SCHEMA public CASCADE", "CREATE SCHEMA public"):
            self._connection.execute(text)
        self._connection.execute(
            "VACUUM pg_class, pg_attribute, pg_type, pg_depend, pg_constraint, pg_trigger, pg_proc"
        )

    @property
    def status(self) -> str:
        return STATUSES[self._connection.info.transaction_status]

    def run(self, step: Step, reads_tables: bool = True) -> Outcome:
        if self.status != FAILED:  # PL/pgSQL would refuse a field whose type has changed since its plan was made.
            self._connection.execute("DISCARD PLANS")
        return super().run(step, reads_tables)

    def send(self, text: str, data: str = "") -> Outcome:
        self._notices = []
        cursor = self._connection.cursor()
        try:
            if data:
                with cursor.copy(text) as copy:
                    copy.write(data)
                return Outcome(tag=f"COPY {cursor.rowcount}", notices=self._notices[:])
            result = cursor.execute(text).pgresult
        except psycopg.Error as error:
            if error.sqlstate is None:
                raise
            return Outcome(error.sqlstate, error.diag.message_primary)
        cells = [[result.get_value(row, each) for each in range(result.nfields)] for row in range(result.ntuples)]
        rows = format_rows([None if each is None else each.decode() for each in row] for row in cells)
        return Outcome(tag=cursor.statusmessage, rows=rows, notices=self._notices[:])

    def run_reordered(self, steps: list[Step], order: str, checks_foreign_keys: bool = True) -> Outcome:
        """Run a history from the start, and its last step on tables that are in one of ORDERS."""
        self.reset()
        for step in steps[:-1]:
            self.run(step, reads_tables=False)
        if self.status != FAILED:
            for table in TABLE_NAMES:
                self._connection.execute(REORDER_ROWS.format(table=table, order=order))
            self._connection.execute(REORDER_FOREIGN_KEYS.format(salt=ORDERS.index(order)))
            if not checks_foreign_keys:
                self._connection.execute(DISABLE_CHECKS)
            for index, method in enumerate(JOIN_METHODS):
                is_enabled = index == ORDERS.index(order) % len(JOIN_METHODS)
                self._connection.execute(f"SET enable_{method} = {is_enabled}")
        return self.run(steps[-1])
