"""The statements and the key-value calls, each with its right answer."""

import re
import zlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from itertools import islice
from pathlib import Path

from psycopg import Connection

from argosy import Database
from argosy.ranges.base.config import KEY_BYTES_MAX, VALUE_BYTES_MAX

HEADER = re.compile(r"^-- (fixed|stream|holds): (.*)\n", re.MULTILINE)
LITERALS = ", ".join(f"({number}, 'literal {number}')" for number in range(1, 10_001))


@dataclass(frozen=True)
class Case:
    """A piece of work. One that `repeats` changes nothing, so it can be measured again."""

    name: str
    growth: str
    run: Callable[[], object]
    expected: Callable[[], object]
    repeats: bool = False


def statements(rows: int) -> Iterator[tuple[str, str, str]]:
    """Yield the growth, the name and the text of each statement."""
    _, *parts = HEADER.split(Path(__file__).with_name("statements.sql").read_text())
    for growth, name, text in zip(parts[::3], parts[1::3], parts[2::3], strict=True):
        yield growth, name, text.strip().replace("{rows}", str(rows)).replace("{literals}", LITERALS)


def digest(rows, ordered: bool = True) -> tuple[int, int, object]:
    """Return the number of rows, a checksum, and the first row if it is defined."""
    count, checksum, first = 0, 0, None
    for count, row in enumerate(rows, 1):
        first = row if count == 1 else first
        data = repr(row).encode()
        checksum = zlib.crc32(data, checksum) if ordered else checksum + zlib.crc32(data)
    return count, checksum, repr(first)[:200] if ordered or count == 1 else None


def answer(connection: Connection, text: str) -> list[object]:
    """Return the command tag and a digest of the rows, as the server sent them, for each statement of a text."""
    cursor, ordered, answers = connection.cursor(), text.splitlines()[-1].startswith("ORDER BY"), []
    if text.startswith("COPY"):
        with cursor.copy(text) as copy:
            return [digest(map(bytes, copy), ordered)]
    cursor.execute(text, prepare=False)
    while True:
        result, columns = cursor.pgresult, range(cursor.pgresult.nfields)
        rows = ([result.get_value(row, each) for each in columns] for row in range(result.ntuples))
        answers.append((cursor.statusmessage, digest(rows, ordered)))
        if not cursor.nextset():
            return answers


def sql_cases(ours: Connection, theirs: Connection, rows: int) -> Iterator[Case]:
    for growth, name, text in statements(rows):
        repeats = text.startswith(("SELECT", "BEGIN", "COPY", "WITH")) and "INSERT" not in text
        yield Case(name, growth, partial(answer, ours, text), partial(answer, theirs, text), repeats)


def key_value_cases(db: Database, rows: int) -> Iterator[Case]:
    def key(number):
        return b"k/%08d" % number

    def pairs(numbers):
        return ((key(number), b"value %d" % number) for number in numbers)

    def scan(name, growth, numbers, **options):
        return Case(name, growth, lambda: digest(db.scan(**options)), lambda: digest(pairs(numbers)), True)

    def take_head(tx):
        ((head, _),) = tx.scan(prefix="k/", limit=1)
        del tx[head]
        return head

    def rewrite(tx):
        for name, value in list(tx.scan(key(0), key(20_000))):
            tx[name] = value
        return tx.count(key(0), key(30_000))

    def replace_all(tx):
        for number in range(rows):
            tx[b"m/%08d" % number] = b"new"
        return tx.delete_range(prefix="k/")

    def watch():
        with db.watch(prefix="k/") as changes:
            db.put(*next(pairs([7])))
            return [each.key for each in next(iter(changes)).changes]

    def queue():
        jobs = db.queue("jobs")
        db.run(lambda tx: [jobs.put(b"%d" % number, tx=tx) for number in range(500)])
        return sorted(int(db.run(jobs.pop).value) for _ in range(500))

    def largest_values():
        keys = [b"large/%d" % number for number in range(8)]
        for number, name in enumerate(keys):
            db.put(name, bytes([number]) * VALUE_BYTES_MAX)
        return [(name, value.count(value[:1]), value[0]) for name, value in db.scan(prefix="large/")]

    everything, few, half = range(rows), range(0, 100_000, 50), rows // 2
    yield Case("db.batch", "stream", lambda: db.batch(pairs(everything)), lambda: rows)
    yield Case("db.get", "fixed", lambda: [(key(n), db.get(key(n))) for n in few], lambda: list(pairs(few)), True)
    yield Case("db.get_many", "fixed", lambda: db.get_many(map(key, few)), lambda: [v for _, v in pairs(few)], True)
    yield scan("db.scan", "stream", everything, prefix="k/")
    yield scan("db.scan backward", "stream", everything[::-1], prefix="k/", reverse=True)
    yield scan("db.scan with a limit", "fixed", range(half, half + 100), start=key(half), limit=100)
    yield scan("db.scan of a prefix", "fixed", range(1_000, 2_000), prefix="k/00001")
    yield Case("db.scan abandoned", "fixed", lambda: list(islice(db.scan(), 9)), lambda: list(pairs(range(9))), True)
    yield Case("db.count", "stream", lambda: db.count(prefix="k/"), lambda: rows, True)
    yield Case("db.run with many writes", "fixed", lambda: db.run(rewrite), lambda: 30_000)
    yield Case("db.watch", "stream", watch, lambda: [key(7)])
    yield Case("db.delete_range", "stream", lambda: db.delete_range(key(0), key(half)), lambda: half)
    yield scan("db.scan after the deletes", "stream", range(half, rows), prefix="k/")
    yield scan("db.scan of the head", "fixed", [half], prefix="k/", limit=1)
    heads = list(map(key, range(half, half + 200)))
    yield Case("db.run taking the head", "fixed", lambda: [db.run(take_head) for _ in heads], lambda: heads)
    yield Case("db.run with a large transaction", "stream", lambda: db.run(replace_all), lambda: rows - half - 200)
    yield Case("db.count after it", "stream", lambda: (db.count(prefix="k/"), db.count(prefix="m/")), lambda: (0, rows))
    large = [(b"large/%d" % number, VALUE_BYTES_MAX, number) for number in range(8)]
    yield Case("db.put of the largest values", "fixed", largest_values, lambda: large)
    yield Case("db.queue", "fixed", queue, lambda: list(range(500)), True)
    yield from long_key_cases(db, rows // 20)


def long_key_cases(db: Database, rows: int) -> Iterator[Case]:
    """Keys of the largest size, which share their first 3,000 bytes."""
    prefix = b"long/".ljust(3_000, b"\x00")

    def key(number):
        return (prefix + b"%08d" % number).ljust(KEY_BYTES_MAX, b"x")

    def pairs(numbers):
        return ((key(number), b"value %d" % number) for number in numbers)

    def scan(name, growth, numbers, **options):
        return Case(name, growth, lambda: digest(db.scan(**options)), lambda: digest(pairs(numbers)), True)

    everything, few, half = range(rows), range(0, rows, rows // 2_000 + 1), rows // 2
    yield Case("db.batch of long keys", "stream", lambda: db.batch(pairs(everything)), lambda: rows)
    values = [value for _, value in pairs(few)]
    yield Case("db.get_many of long keys", "fixed", lambda: db.get_many(map(key, few)), lambda: values, True)
    yield scan("db.scan of long keys", "stream", everything, prefix=prefix)
    yield scan("db.scan of long keys backward", "stream", everything[::-1], prefix=prefix, reverse=True)
    yield scan("db.scan of long keys with a limit", "fixed", range(half, half + 100), start=key(half), limit=100)
    yield Case("db.count of long keys", "stream", lambda: db.count(prefix=prefix), lambda: rows, True)
    yield Case("db.delete_range of long keys", "stream", lambda: db.delete_range(key(0), key(rows)), lambda: rows)
