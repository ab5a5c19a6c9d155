"""sysbench's oltp_read_write with eight threads. Its transactions can deadlock, so a few errors are right."""

import re
import subprocess

import psycopg
from workers import login_of, url_of

ROWS, TRANSACTIONS = 10_000, 400
ERRORS_SHARE_MAX = 0.05


def sysbench(*arguments):
    login = [f"--pgsql-{name}={value}" for name, value in zip(("host", "port", "user", "db"), login_of(0), strict=True)]
    command = ["sysbench", "oltp_read_write", "--db-driver=pgsql", f"--table-size={ROWS}", *login, *arguments]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


sysbench("prepare")
report = sysbench("--threads=8", f"--events={TRANSACTIONS}", "--time=0", "run")
committed, errors = (int(re.search(rf"{label}: +(\d+)", report)[1]) for label in ("transactions", "ignored errors"))
assert committed == TRANSACTIONS and errors < ERRORS_SHARE_MAX * committed, report
with psycopg.connect(url_of(1)) as connection:
    assert connection.execute("SELECT count(*) FROM sbtest1").fetchone() == (ROWS,)
print(f"{committed} transactions committed, with {errors} errors")
