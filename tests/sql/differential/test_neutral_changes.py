"""Changes that must not affect any result of a random write history."""

import pytest

from tests.postgres_differential.histories.differences import find_difference
from tests.postgres_differential.histories.generator import ISOLATION_LEVELS, generate
from tests.postgres_differential.histories.model import TABLE_NAMES
from tests.postgres_differential.histories.subjects import FAILED, IDLE, running_node
from tests.shortcuts.patching import set_global
from tests.shortcuts.variation import Variation
from tests.sql.support.shrinking import shrink_engine

SEEDS = 1
LONG_SEEDS = 60
REWRITE_EVERY = 3


class Unchanged:
    """The history as it is. A subclass changes something once the tables exist, or before later steps."""

    def __init__(self, argosy, tables, monkeypatch):
        self.argosy = argosy
        self.tables = tables
        self.monkeypatch = monkeypatch

    def after_setup(self):
        pass

    def before_step(self, number, step):
        pass

    def execute(self, text):
        outcome = self.argosy.record(text)
        assert not outcome.state, "\n".join([*self.argosy.script, outcome.message])


class IdleTriggers(Unchanged):
    work = ""

    def after_setup(self):
        body = f"BEGIN {self.work} IF TG_OP = 'DELETE' THEN RETURN OLD; END IF; RETURN NEW; END"
        self.execute(f"CREATE FUNCTION idle() RETURNS trigger LANGUAGE plpgsql AS $$ {body} $$")
        for table in self.tables:
            for timing, level in (("BEFORE", "ROW"), ("AFTER", "ROW"), ("AFTER", "STATEMENT")):
                self.execute(
                    f"CREATE TRIGGER {timing}_{level} {timing} INSERT OR UPDATE OR DELETE ON {table} "
                    f"FOR EACH {level} EXECUTE FUNCTION idle()"
                )


class ReadingTriggers(IdleTriggers):
    work = "PERFORM id FROM t1 UNION ALL SELECT id FROM t2;"


class MoreIndexes(Unchanged):
    def after_setup(self):
        for table in self.tables:
            for keys in ("(p, z)", "(q)", "(a) WHERE a > 1", "(v, (a + 1))"):
                self.execute(f"CREATE INDEX ON {table} {keys}")


class Rewrites(Unchanged):
    def before_step(self, number, step):
        if number % REWRITE_EVERY == 0 and self.argosy.status != FAILED and "renamed" not in step.text:
            table = self.tables[number // REWRITE_EVERY % len(self.tables)]
            for action in ("ADD w int", "ALTER w TYPE text", "DROP w"):
                self.execute(f"ALTER TABLE {table} {action}")


class ShardedKeys(MoreIndexes):
    def after_setup(self):
        super().after_setup()
        shardable = "SELECT indexname::text FROM pg_indexes WHERE schemaname = 'public' AND indexdef !~ 'USING gin'"
        for index in self.argosy.send(shardable).rows:
            self.execute(f"ALTER INDEX {index} SET (bucket_count = 3)")


class SingleRows(Unchanged):
    def after_setup(self):
        set_global(self.monkeypatch, "sql.executor.writes.operation:BATCH_ROWS_MAX", 1)


class Spilling(Unchanged):
    def after_setup(self):
        engine = self.argosy.engine
        shrink_engine(self.monkeypatch, engine, 1)
        engine.database.limits = engine.database.limits._replace(size=100)
        engine.load_limits = engine.load_limits._replace(
            spill_bytes=200, inline_bytes=50, inline_index_rows=2, delete_keys=4
        )


class BufferedIndexes(Unchanged):
    """Each transaction first rebuilds the secondary indexes, which are then unpublished while their tables are not."""

    def after_setup(self):
        engine = self.argosy.engine
        engine.load_limits = engine.load_limits._replace(inline_index_rows=0)
        self.record = self.argosy.record
        self.monkeypatch.setattr(self.argosy, "record", self.record_after_rebuild)

    def record_after_rebuild(self, text, data=""):
        if self.argosy.status != IDLE:
            return self.record(text, data)
        begun = self.record("BEGIN")
        for table in self.argosy.send("SELECT tablename::text FROM pg_tables WHERE schemaname = 'public'").rows:
            self.execute(f"REINDEX TABLE {table}")
        if text == "BEGIN":
            return begun
        outcome = self.record(text, data)
        ended = self.record("COMMIT")
        outcome.notices += ended.notices
        return ended if ended.state else outcome


class SpilledIndexes(BufferedIndexes):
    def after_setup(self):
        super().after_setup()
        engine = self.argosy.engine
        engine.load_limits = engine.load_limits._replace(spill_bytes=200, inline_bytes=50)


@pytest.fixture
def default_variation():
    """Take the expected results from the product as it is released."""


@pytest.fixture(scope="module")
def node():
    with running_node() as running:
        yield running


def run_history(node, seed, variant_class, expected=None, isolation=None):
    """Return the outcome of each step. Asserts that they match the `expected` ones, and that nothing is damaged."""
    history = generate(seed, looks_around=False, isolation=isolation)
    outcomes = []
    with node.new_subject() as argosy, pytest.MonkeyPatch.context() as monkeypatch:
        for step in history:
            if step.is_setup:
                argosy.run(step)
        tables = [each for each in TABLE_NAMES if not argosy.send(f"TABLE {each}").state]
        variant = variant_class(argosy, tables, monkeypatch)
        variant.after_setup()
        for number, step in enumerate(each for each in history if not each.is_setup):
            variant.before_step(number, step)
            outcomes.append(argosy.run(step))
            difference = expected and find_difference(step, outcomes[number], expected[number])
            assert not difference, "\n".join([*argosy.script, str(difference)])
        assert not argosy.find_damage(), "\n".join(argosy.script)
    return outcomes


def seeds(count):
    """Return the cases of a test. All but the first are long, and all but the first quarter are among the longest."""
    return [
        *range(SEEDS),
        *(pytest.param(each, marks=pytest.mark.long) for each in range(SEEDS, count // 4)),
        *(pytest.param(each, marks=pytest.mark.longest) for each in range(count // 4, count)),
    ]


@pytest.mark.long
@pytest.mark.parametrize("seed", seeds(LONG_SEEDS))
def test_no_result_changes(node, seed):
    expected = run_history(node, seed, Unchanged)
    for variant_class in (IdleTriggers, ReadingTriggers, MoreIndexes, Rewrites, ShardedKeys, SingleRows, Spilling):
        run_history(node, seed, variant_class, expected)


@pytest.mark.long
@pytest.mark.parametrize("isolation", sorted(set(ISOLATION_LEVELS)))
@pytest.mark.parametrize("seed", seeds(LONG_SEEDS // 4))
def test_no_result_changes_with_tiny_limits_and_fewer_shortcuts(node, seed, isolation):
    expected = run_history(node, seed, Unchanged, isolation=isolation)
    with Variation.of_seed(f"{seed} {isolation}", tiny=1 + seed % 3).applied():
        run_history(node, seed, Unchanged, expected, isolation)


@pytest.mark.long
@pytest.mark.parametrize("isolation", sorted(set(ISOLATION_LEVELS)))
@pytest.mark.parametrize("seed", seeds(LONG_SEEDS // 4))
def test_no_result_changes_with_unpublished_indexes(node, seed, isolation):
    expected = run_history(node, seed, Unchanged, isolation=isolation)
    for variant_class in (BufferedIndexes, SpilledIndexes):
        run_history(node, seed, variant_class, expected, isolation)


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("width", [1, 300], ids=["inline", "spilled"])
@pytest.mark.parametrize("deferral", ["", "DEFERRABLE"])
def test_a_transaction_writes_to_the_unique_index_that_it_has_built(node, width, deferral):
    value = f"repeat('x', {width}) || "
    script = [
        "CREATE TABLE t (id int PRIMARY KEY, name text)",
        f"INSERT INTO t SELECT g, {value} g FROM generate_series(1, 2500) g",
        "CREATE TABLE child (name text)",
        "BEGIN ISOLATION LEVEL READ COMMITTED",
        f"ALTER TABLE t ADD UNIQUE (name) {deferral}",
        *([] if deferral else ["ALTER TABLE child ADD FOREIGN KEY (name) REFERENCES t (name)"]),
        f"INSERT INTO child VALUES ({value} 7)",
        "INSERT INTO t VALUES (0, 'new')",
        "UPDATE t SET name = 'changed' WHERE id = 1",
        "DELETE FROM t WHERE id = 2",
        "SAVEPOINT s",
    ]
    with node.new_subject() as argosy:
        for text in script:
            assert not argosy.send(text).state, text
        for duplicate in ("'new'", f"{value} 8"):
            assert argosy.send(f"INSERT INTO t VALUES (-1, {duplicate})").state == "23505"
            argosy.send("ROLLBACK TO s")
        assert not argosy.send("COMMIT").state
        assert argosy.send("SELECT id FROM t WHERE name IN ('new', 'changed') ORDER BY id").rows == ["0", "1"]
        assert not argosy.find_damage()
