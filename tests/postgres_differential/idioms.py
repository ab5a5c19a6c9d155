"""Random uses of the smaller features that applications rely on: JSON paths, trigrams, upserts, WITH and channels."""

from collections.abc import Callable
from random import Random

from tests.postgres_differential.values import Statement, quote

_DOCUMENTS = (
    '{"a": {"b": 1, "c": [1, 2.50, -3]}, "b": "xy", "c": null}',
    '[{"a": 1, "b": true}, {"a": "x"}, {"b": [2, [3]]}, 4, null, "1.5"]',
    '{"a": [{"b": 2}, {"b": 0, "a": []}], "a b": "Xy\\nz"}',
    "[1, 2, 3.5]",
    '"x"',
    "7",
)
_ACCESSORS = (
    *(".a", ".a", ".b", ".c", '."a b"', ".*", ".**", "[*]", "[*]", "[0]", "[last]", "[1 to 2]", "[0, last - 1]", "[9]"),
    *(".type()", ".size()", ".abs()", ".floor()", ".ceiling()", ".double()"),
)
_LITERALS = ("1", "2", "0", "2.5", "-3", '"x"', '"xy"', "null", "true", "$n", "$list")
_TESTS = ('starts with "x"', 'like_regex "^x" flag "i"', 'like_regex "^z" flag "m"', 'like_regex "y.z"')
_WORDS = ("word", "Words", "two", "sword", "world", "wo", "a", "banana", "ban_ana", "été", "42", "or,", "")
_TRIGRAM_OPERATORS = ("%", "<%", "%>", "<<%", "%>>", "<->", "<<->", "<->>", "<<<->", "<->>>")


class Idioms:
    """A generator with a table of its own, which it creates and drops."""

    def __init__(self, rng: Random, execute: Callable[[Statement], bool]):
        self.rng, self.execute = rng, execute

    def send(self, text, **options):
        self.execute(Statement(text, **options))

    def run(self, steps=30):
        self.send("DROP TABLE IF EXISTS jobs")
        self.send("CREATE EXTENSION IF NOT EXISTS pg_trgm")
        self.send("CREATE TABLE jobs (id int PRIMARY KEY, n int, done boolean DEFAULT false)")
        self.send("CREATE INDEX jobs_open ON jobs ((1)) WHERE NOT done")
        self.send("CREATE UNIQUE INDEX jobs_one_zero ON jobs ((true)) WHERE n = 0")
        self.send("SELECT indexdef FROM pg_indexes WHERE tablename = 'jobs'")
        actions = {self.json_path: 6, self.trigrams: 2, self.upsert: 2, self.with_writes: 1, self.channels: 1}
        actions |= {self.bits: 2}
        for action in self.rng.choices(list(actions), list(actions.values()), k=steps):
            action()
        for text in ("SELECT * FROM jobs WHERE NOT done AND n > 1", "TABLE jobs", "DROP TABLE jobs", "UNLISTEN *"):
            self.send(text)

    def chain(self, start, depth):
        rng = self.rng
        for _ in range(rng.choice([0, 1, 1, 2, 3])):
            start += (
                f" ? ({self.condition('@', depth - 1)})" if depth and rng.random() < 0.3 else rng.choice(_ACCESSORS)
            )
        return start

    def value(self, start, depth):
        rng, chain = self.rng, self.chain(start, depth)
        return rng.choice([*[chain] * 6, f"-{chain}", f"{chain} {rng.choice('+-*/%')} {rng.choice(_LITERALS[:5])}"])

    def condition(self, start, depth):
        rng, value = self.rng, self.value(start, depth)
        comparison = f"{value} {rng.choice(['==', '!=', '<', '>=', '>'])} {rng.choice(_LITERALS)}"
        simple = rng.choice([comparison, comparison, f"exists ({value.lstrip('-')})", f"{value} {rng.choice(_TESTS)}"])
        if not depth or rng.random() < 0.6:
            return simple
        other = self.condition(start, depth - 1)
        return rng.choice([f"!({simple})", f"({simple}) is unknown", f"{simple} && {other}", f"{simple} || {other}"])

    def json_path(self):
        rng = self.rng
        name = rng.choice(["query", "query", "query_first", "query_array", "exists", "match"])
        path = self.condition("$", 2) if rng.random() < (0.8 if name == "match" else 0.1) else self.value("$", 2)
        path = path.lstrip("-") if name == "exists" else path  # PostgreSQL does not apply the sign in a lax test.
        document, path = quote(rng.choice(_DOCUMENTS)), quote(rng.choice(["", "lax ", "strict "]) + path)
        if "$n" not in path and "$list" not in path and name in ("exists", "match"):
            self.send(f"SELECT {document}::jsonb {'@?' if name == 'exists' else '@@'} {path}::jsonpath")
        variables, silent = quote('{"n": 2, "list": [1, "x"]}'), rng.choice(["true", "false"])
        self.send(f"SELECT jsonb_path_{name}({document}, {path}, {variables}, {silent})", ordered=True)

    def trigrams(self):
        rng = self.rng
        left, right = (quote(" ".join(rng.choices(_WORDS, k=rng.randint(1, most)))) for most in (2, 6))
        kinds = ("similarity", "word_similarity", "strict_word_similarity")
        for each in kinds:  # PostgreSQL's connection serves two nodes in turn, so it has the other's thresholds.
            self.send(f"SET pg_trgm.{each}_threshold = {rng.choice([0.2, 0.5, 1])}")
        values = [f"{each}({left}, {right})" for each in kinds]
        values += [f"{left}::text {each} {right}" for each in _TRIGRAM_OPERATORS]
        self.send(f"SELECT {', '.join(values)}, show_limit(), show_trgm({right.replace('é', 'e')})")

    def bits(self):
        rng = self.rng
        sources = ("x'fF'", "b'0110'", "'101'", "'x1g'", "'2'", "5", "(-3)", "(-9000000000)", "('x' || md5('a'))", "''")
        value = f"{rng.choice(sources)}::bit({rng.choice([1, 3, 8, 32, 33, 64, 70])})"
        self.send(f"SELECT {value}{rng.choice(['', '::int', '::bigint', '::text', '::bit(5)', ' > b' + quote('01')])}")

    def upsert(self):
        rng = self.rng
        keys = rng.sample(range(12), rng.randint(1, 3))
        least = int(len(keys) > 1)  # PostgreSQL checks `jobs_one_zero` row by row, and Argosy at the end.
        rows = ", ".join(f"({key}, {rng.randrange(least, 6)})" for key in keys)
        action = rng.choice(["NOTHING", "UPDATE SET n = jobs.n + 1", "UPDATE SET done = true WHERE jobs.n > 2"])
        test = rng.choice(["(xmax = 0) AS inserted", "jobs.xmax <> 0", "xmax::text::bigint > 0"])
        self.send(f"INSERT INTO jobs VALUES {rows} ON CONFLICT (id) DO {action} RETURNING id, {test}, n")

    def with_writes(self):
        """The two parts change different rows, because PostgreSQL leaves open which one gets a row of both."""
        rng, rest = self.rng, self.rng.randrange(4)
        counted = f"counted AS {rng.choice(['', 'MATERIALIZED', 'NOT MATERIALIZED'])} (SELECT count(*) FROM jobs)"
        delete = f"DELETE FROM jobs WHERE id % 4 = {rest} RETURNING id"
        update = f"UPDATE jobs SET n = (TABLE counted) + id + 1 WHERE id % 4 <> {rest} AND n > 2 RETURNING id, n"
        first, second = rng.sample([delete, update], 2)
        self.send(f"WITH {counted}, changed AS ({first}) {second}")

    def channels(self):
        rng = self.rng
        self.send("BEGIN")
        for _ in range(rng.randint(1, 5)):
            name = rng.choice("abc")
            texts = (f"LISTEN {name}", f"UNLISTEN {name}", f"NOTIFY {name}", f"SELECT pg_notify('{name}', 'x')")
            self.send(rng.choice([*texts, *texts, "UNLISTEN *", "SELECT pg_notify('', 'x')"]))
        self.send(rng.choice(["COMMIT", "COMMIT", "ROLLBACK"]))
        self.send("SELECT * FROM pg_listening_channels()")
