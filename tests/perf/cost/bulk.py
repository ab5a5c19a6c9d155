"""The statements whose work grows with a table."""

from tests.perf.cost.meter import Cost, CostMeter
from tests.perf.cost.sql_client import SqlClient

TABLE_ROWS = 10_000
WARM_UP_ROWS = 100
COLUMNS = "id int PRIMARY KEY, category int, name text, amount numeric(10, 2)"


def measure_bulk(meter: CostMeter, sql: SqlClient) -> dict[str, Cost]:
    """Return the work of indexing a table, and then of deleting every tenth row."""
    _measure_table(meter, sql, "warm_up", WARM_UP_ROWS)
    return _measure_table(meter, sql, "measured", TABLE_ROWS)


def _measure_table(meter: CostMeter, sql: SqlClient, name: str, rows: int) -> dict[str, Cost]:
    source = f"SELECT n, n * 7919 % {rows}, 'name', 9.99 FROM generate_series(1, {rows}) n"
    meter.run(sql.unprepared(f"CREATE TABLE {name} ({COLUMNS})"))
    meter.run(sql.unprepared(f"INSERT INTO {name} {source}"))
    return {
        f"index-{rows}-rows": meter.measure(sql.unprepared(f"CREATE INDEX ON {name} (category)")),
        f"delete-{rows // 10}-rows": meter.measure(sql.unprepared(f"DELETE FROM {name} WHERE id % 10 = 0")),
    }
