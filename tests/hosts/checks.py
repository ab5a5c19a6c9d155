"""The checks that run inside each host. They use no `assert`, which `-O` would remove."""

import gc
import os
import signal
import sys
import threading
import warnings
from contextlib import chdir, closing
from decimal import Decimal, getcontext
from pathlib import Path

import argosy
from argosy import dbapi
from tests.sql.logictest.runner import parse_records

SCRIPTS = ("decimal", "functions", "types", "window", "upsert")
EXPRESSIONS = {
    "'1000:00:01.234'::interval(3)": "1000:00:01.234",
    "'23:06:07.123'::time(3)": "23:06:07.123",
    "extract(epoch FROM interval '400 days 1 second')": "34560001.000000",
    "-(123456789.123456789 * 2)": "-246913578.246913578",
    "1.5::float8::numeric::int": "2",
    "'[1.23456789e3]'::jsonb": "[1234.56789]",
    "length(repeat('7', 900)::jsonb::text)": "900",
    "1e900 / 3e899 > 3 AND 1e900 / 4 = 25e898": "true",
    "to_char(date '2024-03-01', 'FMMonth FMDay')": "March Friday",
    "to_timestamp(0)": "1970-01-01 00:00:00+00",
    "upper('\u019baß')": "\u019bASS",
    "lower('É\ua7dcA')": "é\ua7dca",
    "initcap('\u019bA a\ua7dcb')": "\u019ba A\ua7dcB",
    "'\u019b' ILIKE '\ua7dc' OR '\ua7dc' ILIKE '\u019b'": "false",
    "normalize('\U0001e030²', NFKC)": "\U0001e0302",
    "similarity('a\ua7dcb', 'a b')": "1",
    "twice(21)": "42",
}


def expect(actual, expected):
    if actual != expected:
        raise AssertionError(f"got {actual!a}, expected {expected!a}")


def host_state():
    handlers = [signal.getsignal(each) for each in (signal.SIGINT, signal.SIGTERM)], signal.default_int_handler
    limits = sys.getrecursionlimit(), sys.get_int_max_str_digits(), gc.get_threshold(), gc.isenabled()
    return handlers, limits, id(getcontext()), getcontext().prec, os.getcwd(), dict(os.environ), list(warnings.filters)


def increment(tx):
    tx["counter"] = str(int(tx["counter"]) + 1)


def check_api(db):
    db["counter"] = "0"
    threads = [threading.Thread(target=lambda: [db.run(increment) for _ in range(5)]) for _ in range(4)]
    for each in threads:
        each.start()
    for each in threads:
        each.join()
    expect(db["counter"], b"20")
    values = [Decimal("1234567.890123"), Decimal("-1E+900"), 10**700, {"é": 1.5}]
    db.mapping("values")[1] = values
    expect(db.mapping("values")[1], values)
    with db.lock("lock"):
        db.batch((f"bulk/{each}", "v" * 30_000) for each in range(300))  # This is enough for the writer process.


def check_postgres(db):
    with closing(dbapi.connect(db, dialect="postgres", autocommit=True)) as connection:
        connection.executescript(
            "CREATE TABLE t (n numeric); INSERT INTO t SELECT g * 1000.001 FROM generate_series(1, 300) g;"
            "CREATE FUNCTION twice(a int) RETURNS int LANGUAGE plpgsql AS "
            "$$ BEGIN RETURN a * (SELECT count(*) FROM t) / 150; END $$"
        )
        for expression, text in EXPRESSIONS.items():
            expect(connection.execute(f"SELECT ({expression})::text").fetchone(), (text,))
        total = connection.execute("SELECT sum(-n) FROM t WHERE n > $1", (Decimal("1000.0011"),)).fetchone()
        expect(total, (Decimal("-45149045.149"),))


def script_results(path):
    """Yield the result of each statement of a logic test, to be compared with that in an ordinary program."""
    with closing(dbapi.connect(":memory:", autocommit=True)) as connection:
        for record in parse_records(path.read_text("utf-8")):
            try:
                cursor = connection.execute(record.sql)
                rows = cursor.fetchall() if cursor.description else [(cursor.rowcount,)]
                result = [[each.as_tuple() if isinstance(each, Decimal) else each for each in row] for row in rows]
            except dbapi.Error as error:
                result = error.sqlstate
            yield f"{path.name}:{record.line} {result!a}"


def run(scripts):
    """Check databases in the working directory, and print the results of the logic tests in the folder `scripts`."""
    before = host_state()
    with argosy.open("embedded") as db, chdir("/"):
        check_api(db)
        check_postgres(db)
    with argosy.open("embedded", shared=True) as db:
        expect(db.count(prefix="bulk/"), 300)
        check_api(db)
    for name in SCRIPTS:
        print(*script_results(Path(scripts, f"{name}.test")), sep="\n")
    expect(host_state(), before)
