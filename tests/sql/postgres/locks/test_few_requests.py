"""The commit in one request, and the reads of locked rows that need none (rules N13 and N14)."""

import pytest

from argosy.node.base.codec import encode
from argosy.node.protocol.state_machine import Answer
from argosy.node.replica.proposal_batch import build_entries
from argosy.sql.storage import counters
from argosy.txn.client.commit.one_phase import OnePhaseSender
from argosy.txn.protocol.replies import OnePhaseRejected
from argosy.txn.requests.locked_commit import LockedCommit
from tests.sql.support.interleavings import lock_table, traced
from tests.sql.support.postgres_client import simple_query

LOCK = "SELECT v FROM t WHERE id = 1 FOR UPDATE"
READ = "SELECT v FROM t WHERE id = 1"
INCREMENT = "UPDATE t SET v = v + 1 WHERE id = 1"


@pytest.fixture
def both(connect):
    connections = connect()
    connections.send("a", "UPDATE t SET v = v")  # The first commit with a lock asks for the cluster version.
    return connections


def cache_plans(both, *texts):
    for text in 3 * ("BEGIN", *texts, "ROLLBACK"):
        both.send("a", text)


def test_short_transaction_takes_one_request_for_each_row_and_one_for_its_commit(both, cluster, monkeypatch):
    monkeypatch.setattr(counters, "EXACT_RESERVATIONS", -5)  # The first block of hidden keys is then large enough.
    both.send("a", "CREATE TABLE history (n int)")
    texts = (LOCK, READ, INCREMENT, READ, "INSERT INTO history VALUES (1 + 1)")
    cache_plans(both, *texts)
    both.send("a", "BEGIN")
    assert [traced(both, text) for text in (*texts, "COMMIT")] == [
        ("10", ["LockAndRead"]),
        ("10", []),
        ("UPDATE 1", []),
        ("11", []),
        ("INSERT 0 1", ["LockKeys"]),
        ("COMMIT", ["LockedCommit"]),
    ]
    assert not lock_table(cluster).queues and both.send("b", READ) == "11"


def test_serializable_transaction_with_a_lock_commits_in_one_request(both):
    both.send("a", f"BEGIN ISOLATION LEVEL SERIALIZABLE; {LOCK}; {INCREMENT}")
    assert traced(both, "COMMIT") == ("COMMIT", ["LockedCommit"])


def test_serializable_commit_checks_the_rows_that_it_has_not_locked(both):
    both.send("a", f"BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT v FROM t WHERE id = 2; {LOCK}; {INCREMENT}")
    both.send("b", "UPDATE t SET v = 0 WHERE id = 2")
    assert both.send("a", "COMMIT") == "40001"


def test_commit_of_many_rows_finds_the_one_that_changed_while_its_lock_was_lost(both, cluster):
    both.send("a", "INSERT INTO t (id, v) SELECT n, 0 FROM generate_series(101, 150) n")
    assert both.send("a", "BEGIN; UPDATE t SET v = 1 WHERE id > 100") == "UPDATE 50"
    for owner in list(lock_table(cluster).owners.values()):
        lock_table(cluster).remove(owner, 0.0)
    assert both.send("b", "UPDATE t SET v = 2 WHERE id = 125") == "UPDATE 1"
    assert both.send("a", "COMMIT") == "40001"


@pytest.fixture
def rejections(monkeypatch):
    """Return a list that receives, for each LockedCommit, whether its leader has rejected it."""
    rejected, admit = [], LockedCommit.admit

    def recording_admit(*arguments):
        outcome = admit(*arguments)
        rejected.append(type(outcome) is Answer and type(outcome.reply) is OnePhaseRejected)
        return outcome

    monkeypatch.setattr(LockedCommit, "admit", recording_admit)
    return rejected


def test_commit_is_rejected_if_a_locked_row_has_changed(both, cluster, rejections):
    both.send("a", f"BEGIN; {INCREMENT}")
    for owner in list(lock_table(cluster).owners.values()):
        lock_table(cluster).remove(owner, 0.0)
    assert both.send("b", "UPDATE t SET v = 50 WHERE id = 1") == "UPDATE 1"
    rejections.clear()
    assert both.send("a", "COMMIT") == "40001"
    assert rejections == [True] and both.send("b", READ) == "50"


def test_commit_that_the_leader_cannot_check_is_rejected_and_then_applied_once(both, cluster, rejections, monkeypatch):
    both.send("a", f"BEGIN; {INCREMENT}")
    monkeypatch.setattr(LockedCommit, "_is_decidable", lambda *_: False)
    rejections.clear()
    outcome, requests = traced(both, "COMMIT")
    assert outcome == "COMMIT" and rejections == [True]
    assert requests.index("LockedCommit") < requests.index("CheckKeys") < requests.index("OnePhaseCommit")
    assert not lock_table(cluster).queues and both.send("b", READ) == "11"


def test_log_holds_an_ordinary_commit(both, monkeypatch):
    proposed = []
    admit = LockedCommit.admit

    def recording_admit(message, machine, request, now):
        proposal = admit(message, machine, request, now)
        ((entry, _),) = build_entries([(proposal, request)])
        proposed.append(entry == proposal.header + encode(message.commit))
        return proposal

    monkeypatch.setattr(LockedCommit, "admit", recording_admit)
    both.send("a", INCREMENT)
    assert proposed == [True]


@pytest.mark.parametrize("text", [INCREMENT, LOCK])
def test_holders_of_a_lost_lock_do_not_both_commit_at_the_same_moment(both, cluster, text):
    for name in "ab":
        for each in (text, text, "BEGIN", text):
            both.send(name, each)
        both.send(name, "ROLLBACK")
    for name in "ab":
        both.send(name, "BEGIN")
        both.send(name, text)
        for owner in list(lock_table(cluster).owners.values()):
            lock_table(cluster).remove(owner, 0.0)
    for name in "ab":
        both.send(name, "COMMIT", 0.0)
    assert sorted(map(both.outcome, "ab")) == ["40001", "COMMIT"]


@pytest.mark.parametrize(
    ("before", "change", "text", "expected"),
    [
        (["SELECT v FROM t WHERE id = 1 FOR KEY SHARE"], INCREMENT, READ, "11"),
        (["SAVEPOINT s", LOCK, "ROLLBACK TO s"], INCREMENT, READ, "11"),
        (["SAVEPOINT s", LOCK, "ROLLBACK TO s"], INCREMENT, f"SELECT v FROM t FOR SHARE; {READ}", "11"),
        ([LOCK], "DELETE FROM t WHERE id = 2", "SELECT (SELECT count(*) FROM t) FROM t WHERE id = 1", "1"),
        ([LOCK], "DELETE FROM child", "DELETE FROM t WHERE id = 1", "DELETE 1"),
        ([LOCK], "DELETE FROM child", "UPDATE t SET id = 3 WHERE id = 1", "UPDATE 1"),
        (
            [LOCK],
            "DELETE FROM t WHERE id = 2",
            "UPDATE t SET v = (SELECT count(*) FROM t u WHERE u.id >= t.id) WHERE id = 1 RETURNING v",
            "1",
        ),
    ],
)
def test_statement_sees_the_commits_that_its_locks_have_not_prevented(both, before, change, text, expected):
    both.send("a", "INSERT INTO child VALUES (1, 1)")
    cache_plans(both, *before, text)
    for each in ("BEGIN", *before):
        both.send("a", each)
    assert both.send("b", change) in ("UPDATE 1", "DELETE 1")
    assert both.send("a", text) == expected


def test_locked_row_is_read_through_a_view_on_a_new_snapshot(both):
    both.send("a", "CREATE VIEW shown AS SELECT id, v FROM t")
    cache_plans(both, LOCK, "SELECT v FROM shown WHERE id = 1")
    both.send("a", "BEGIN")
    both.send("a", LOCK)
    assert traced(both, "SELECT v FROM shown WHERE id = 1") == ("10", ["ReadRequest"])


@pytest.mark.parametrize(
    ("column", "expression"), [("text DEFAULT 'glad'", "m::mood"), ("mood DEFAULT 'sad'", "enum_last(m)")]
)
def test_locked_row_is_read_with_the_present_labels_of_an_enum(both, cluster, column, expression):
    both.send("a", "CREATE TYPE mood AS ENUM ('sad')")
    both.send("a", f"ALTER TABLE t ADD m {column}")
    text = f"SELECT {expression} FROM t WHERE id = 1"
    cache_plans(both, LOCK, text)
    both.send("a", "BEGIN")
    both.send("a", LOCK)
    router = cluster.core.router
    seen_ts = router.latest_ts
    assert both.send("b", "ALTER TYPE mood ADD VALUE 'glad'") == "ALTER TYPE"
    router.latest_ts = seen_ts  # Real gateways share no router, so the first has not noticed the end of its pin.
    assert both.send("a", text) == "glad"


@pytest.mark.parametrize("finds_loss", [False, True])
def test_commit_waits_for_a_release_only_if_a_renewal_has_locked_again(both, cluster, finds_loss):
    both.send("a", f"BEGIN; {INCREMENT}")
    if finds_loss:
        for owner in list(lock_table(cluster).owners.values()):
            lock_table(cluster).remove(owner, 0.0)
    (locks,) = both.session("a").locker.attempts
    cluster.run(locks.keep_alive())
    assert traced(both, "COMMIT") == ("COMMIT", ["LockedCommit", "UnlockKeys"] if finds_loss else ["LockedCommit"])


def test_renewal_between_a_commit_and_its_reply_leaves_no_lock(both, cluster, monkeypatch):
    both.send("a", f"BEGIN; {INCREMENT}")
    (locks,) = both.session("a").locker.attempts
    commit = OnePhaseSender.send

    def commit_and_renew(sender):
        outcome = yield from commit(sender)
        sender.submission.router.observe_timestamp(outcome.commit_ts)
        yield from locks.keep_alive()
        assert lock_table(cluster).queues
        return outcome

    def locked_after_commit():
        yield from simple_query(both.session("a"), "COMMIT")
        return list(lock_table(cluster).queues)

    monkeypatch.setattr(OnePhaseSender, "send", commit_and_renew)
    assert cluster.run(locked_after_commit()) == []
