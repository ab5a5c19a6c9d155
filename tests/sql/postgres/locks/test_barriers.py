"""Large transactions beside steady small writers (rule N16)."""

from contextlib import suppress

import pytest

from argosy.node.base.coroutine import Gather, Sleep
from argosy.ranges.base.keys import USER_SPACE
from argosy.sql.base.errors import SqlError
from argosy.txn.client.commit import prepare
from argosy.txn.client.errors import conflict_error
from tests.sql.support.interleavings import run_script
from tests.sql.support.postgres_client import simple_query

pytestmark = [pytest.mark.parametrize("batch_size", [3], indirect=True), pytest.mark.usefixtures("batch_size")]

FILL = "INSERT INTO t SELECT 100 * n, 0 FROM generate_series(1, 30) n"
ADD_CHILDREN = "INSERT INTO child SELECT 100 * n, 100 * n FROM generate_series(1, 30) n"
SERIALIZABLE = "BEGIN ISOLATION LEVEL SERIALIZABLE"
INSERT = "INSERT INTO t VALUES (1500 + {n}, 1)"
UPDATE = "UPDATE t SET v = v + 1 WHERE id = 1500"
INSERT_FAMILY = f"{INSERT}; INSERT INTO child VALUES ({{n}}, 1500 + {{n}})"


@pytest.fixture
def race(cluster, monkeypatch):
    """Return a function that runs `large`, whose commit is slow, while another connection keeps running `small`."""

    def race(both, large, small, seconds=3.0, small_errors=()):
        assemble = prepare._assemble
        is_running = True

        def commit_slowly(transaction, *arguments):
            if transaction.state.locker is both.session("a").locker:
                yield Sleep(seconds)
            return (yield from assemble(transaction, *arguments))

        def run_large():
            nonlocal is_running
            try:
                return (yield from simple_query(both.session("a"), large))[-1].tag
            except SqlError as error:
                return error.state
            finally:
                is_running = False

        def run_small():
            number = 0
            while is_running:
                number += 1
                yield Sleep(seconds / 3)
                with suppress(*small_errors):
                    yield from simple_query(both.session("b"), small.format(n=number))

        def run_both():
            return (yield from Gather((run_large(), run_small())))[0]

        assert both.send("a", FILL, 10.0) == "INSERT 0 30"
        monkeypatch.setattr(prepare, "_assemble", commit_slowly)
        return cluster.run(run_both())

    return race


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize("keys", [8, 1_000], ids=["large", "slow"])
@pytest.mark.parametrize(
    ("large", "small"), [(ADD_CHILDREN, UPDATE), ("DELETE FROM t WHERE v = 0", INSERT_FAMILY)], ids=["load", "delete"]
)
def test_read_committed_commits_beside_steady_writers_and_an_idle_one(limited, race, keys, large, small):
    both = limited(keys)
    run_script(both, "-\nc: BEGIN; UPDATE t SET v = 1 WHERE id = 1; INSERT INTO child VALUES (0, 1)")
    assert race(both, f"BEGIN; {large}; COMMIT", small, seconds=12.0) == "COMMIT"
    assert both.send("c", "COMMIT") == "COMMIT"


@pytest.mark.sampled(every=5)
@pytest.mark.parametrize(
    ("large", "small"),
    [
        ("UPDATE t SET v = v + 1", UPDATE),
        ("UPDATE t SET v = v + 1 WHERE id >= 10", INSERT),
        ("DELETE FROM t WHERE id >= 10", INSERT),
        ("INSERT INTO t SELECT -id FROM t WHERE id >= 10", INSERT),
        (f"{FILL} ON CONFLICT (id) DO UPDATE SET v = t.v + 1", UPDATE),
        (ADD_CHILDREN, INSERT),
    ],
)
def test_a_serializable_block_commits_beside_steady_writers(limited, race, large, small):
    assert race(limited(), f"{SERIALIZABLE}; {large}; COMMIT", small) == "COMMIT"


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(("large", "tag"), [("UPDATE t SET v = v + 1", "UPDATE 32"), (ADD_CHILDREN, "INSERT 0 30")])
def test_without_firm_locks_the_retry_has_barriers_even_after_the_deadline(limited, race, large, tag):
    both = limited(postgres_defaults=False)
    assert race(both, large, UPDATE, seconds=12.0, small_errors=[SqlError]) == tag
    assert not both.session("a").locker.contested


@pytest.mark.parametrize(
    "load",
    [ADD_CHILDREN, ";".join(f"INSERT INTO child VALUES ({n}, 1500)" for n in range(12))],
    ids=["one statement", "many statements"],
)
def test_the_retry_of_a_block_keeps_writers_out_of_a_table_that_it_only_reads(limited, load):
    run_script(
        limited(),
        f"""-
a: {FILL}
a: {SERIALIZABLE}; {load}
b: {UPDATE}
a: COMMIT => 40001
a: {SERIALIZABLE}; {load}
b: {UPDATE} => waits
c: SELECT mode FROM pg_locks WHERE relation = 't'::regclass AND granted => ShareLock
a: COMMIT => COMMIT
b: => UPDATE 1
a: {SERIALIZABLE}; INSERT INTO child VALUES (-1, 1)
b: {UPDATE} => UPDATE 1""",
    )


@pytest.mark.parametrize(("lock_timeout", "state"), [("DEFAULT", "40001"), ("'200ms'", "55P03")])
def test_without_postgres_defaults_the_wait_for_a_barrier_times_out_only_on_request(limited, lock_timeout, state):
    both = limited(postgres_defaults=False)
    both.send("a", FILL)
    for name in "ac":
        both.send(name, f"BEGIN; {ADD_CHILDREN}")
        both.send("b", UPDATE)
        assert both.send(name, "COMMIT") == "40001"
    assert both.send("c", f"BEGIN; {ADD_CHILDREN}") == "INSERT 0 30"
    seconds = both.session("a").engine.database.timeout + 1
    both.send("a", f"SET lock_timeout = {lock_timeout}")
    assert both.send("a", f"BEGIN; {ADD_CHILDREN}", seconds) == state


@pytest.mark.parametrize(("lock_timeout", "state"), [("DEFAULT", "40001"), ("'200ms'", "55P03")])
def test_without_postgres_defaults_the_retry_of_a_check_times_out_only_on_request(limited, race, lock_timeout, state):
    both = limited(postgres_defaults=False)
    both.send("c", "BEGIN; SELECT * FROM t WHERE id = 1 FOR UPDATE")
    both.send("a", f"SET lock_timeout = {lock_timeout}")
    assert race(both, "ALTER TABLE t ADD CHECK (v >= 0)", UPDATE, seconds=1.0, small_errors=[SqlError]) == state


def test_large_serializable_updates_of_one_table_take_turns(limited):
    run_script(
        limited(),
        f"""-
a: {FILL}
a: {SERIALIZABLE}; UPDATE t SET v = v + 1 WHERE id >= 10
b: {SERIALIZABLE}; UPDATE t SET v = v + 1 WHERE id >= 10 => waits
a: COMMIT => COMMIT
b: => UPDATE 30
b: COMMIT => COMMIT""",
    )


@pytest.mark.parametrize(
    "last", ["INSERT INTO {} VALUES (5)", "DELETE FROM {} WHERE id < 1500"], ids=["commit", "barrier"]
)
def test_barriers_do_not_deadlock_transactions_without_a_common_key(limited, last):
    run_script(
        limited(),
        f"""-
a: {FILL}; DROP TABLE child; CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u SELECT id FROM t
a: {SERIALIZABLE}; DELETE FROM t WHERE id > 1500
b: {SERIALIZABLE}; DELETE FROM u WHERE id > 1500
a: {last.format("u")}; COMMIT => waits
b: {last.format("t")}; COMMIT => COMMIT
a: => COMMIT""",
    )


def test_conflicts_on_joined_keys_name_no_table_and_do_not_prolong_a_commit(limited, monkeypatch):
    both = limited()
    run_script(both, f"-\na: {FILL}\na: {SERIALIZABLE}; {ADD_CHILDREN}")
    numbers = iter(range(100))

    def meet_another_new_key(transaction, *_):
        yield Sleep(1.0)
        transaction.state.begin_sending()
        raise conflict_error(USER_SPACE + b"user%d" % next(numbers))

    monkeypatch.setattr(prepare, "_assemble", meet_another_new_key)
    assert both.send("a", "COMMIT", 30.0) == "40001"
    assert not both.session("a").locker.contested
