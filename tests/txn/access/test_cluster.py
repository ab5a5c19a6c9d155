"""The public API with limited roles, and changes to users under faults, on a simulated cluster."""

from functools import partial
from random import Random

import pytest

import argosy
import argosy.dbapi
import argosy.testing
from argosy import PermissionDenied
from argosy.node.base.coroutine import Gather, Send
from argosy.node.protocol.denials import Denied
from argosy.node.protocol.messages import NotLeader
from argosy.ranges.placement.protocol.access import VALID_SECONDS, Grant, SetAccessRules
from argosy.ranges.placement.protocol.messages import GetStaleTimestamp
from argosy.txn.access import editing
from argosy.txn.access.acting import act_as
from argosy.txn.leases import keeping
from argosy.txn.protocol.errors import OPERATION_ERRORS
from tests.txn.access.cluster_support import cluster as cluster
from tests.txn.access.support import ROLES, RULES, as_certificates, change, database_of


@pytest.fixture
def app(cluster):
    return database_of(cluster, "app_writer")


def put_all(tx, *keys):
    for key in keys:
        tx.put(key, tx.get(key, b"") + b"x")


def test_keys_and_transactions_stay_within_the_prefix(cluster, app):
    cluster.split("app/m")
    cluster.split("b")
    app.run(put_all, "app/a", "app/z")
    assert app.add("app/n") == 1
    assert (app.count(prefix="app/"), len(list(app.scan(prefix="app/")))) == (3, 3)
    with app.snapshot() as snapshot:
        assert snapshot.get("app/a") == b"x"
        with pytest.raises(PermissionDenied):
            snapshot.get("secret")
    with pytest.raises(PermissionDenied, match="user app_writer may not write key 'secret'") as caught:
        app.put("secret", "v")
    assert caught.value.user == "app_writer"
    with pytest.raises(PermissionDenied, match=r"may not read key mapping:stock\['pear'\]"):
        app.mapping("stock").get("pear")
    started = cluster.now
    for other in ("aaa", "secret"):  # in the same range, and in another
        with pytest.raises(PermissionDenied):
            app.run(lambda tx, other=other: (tx.put("app/a", "lost"), tx.put(other, "v")))
        with pytest.raises(PermissionDenied, match="may not write"):  # It must not reveal that the bound fails.
            app.run(lambda tx, other=other: (tx.add("app/n"), tx.add(other, minimum=2)))
    for refused in (lambda: app.get("secret"), lambda: list(app.scan()), app.count, lambda: app.add("secret")):
        with pytest.raises(PermissionDenied):
            refused()
    assert cluster.now - started < 1, "a refusal must not be retried"
    assert dict(cluster.database.scan()) == {b"app/a": b"x", b"app/n": b"1", b"app/z": b"x"}


def test_large_commit_is_checked_in_every_chunk(cluster, app):
    with pytest.raises(PermissionDenied), app.transaction() as tx:
        for key in ("aaa", "app/1", "app/2", "app/3"):
            tx.put(key, bytes(900_000))
    assert cluster.database.count() == 0


def test_refused_watch_does_not_end_the_others(cluster, app):
    with app.watch(prefix="app/") as own, app.watch(prefix="other/") as foreign:
        with pytest.raises(PermissionDenied, match="all keys from 'other/'"):
            foreign.next_batch(5)
        cluster.database.put("app/k", "v")
        assert [each.key for each in own.next_batch(5).changes] == [b"app/k"]


def test_table_watch_needs_the_right_to_read_tables(cluster, app):
    admin = argosy.dbapi.connect(cluster.database, autocommit=True)
    admin.execute("CREATE TABLE t (id INTEGER PRIMARY KEY)")
    with pytest.raises(PermissionDenied, match="SQL data"):
        app.watch_table("t")
    with database_of(cluster, "sql_reader").watch_table("t") as watch:
        admin.execute("INSERT INTO t VALUES (1)")
        assert watch.next_batch(5).changes[0].new == {"id": 1}
        change(cluster, partial(editing.remove_user, "sql_reader"))
        admin.execute("INSERT INTO t VALUES (2)")
        with pytest.raises(PermissionDenied):
            watch.next_batch(5)
    admin.close()


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize(
    "edit",
    [partial(editing.remove_user, "app_writer"), partial(editing.revoke_roles, "app_writer", ROLES["app_writer"])],
)
def test_running_watch_lock_and_queue_lose_access(cluster, app, edit):
    lock, queue = app.lock("app/l"), app.queue("app/q")
    lock.acquire()
    with pytest.raises(TimeoutError):
        queue.take(timeout=0.1)
    with app.watch(prefix="app/") as watch:
        assert watch.next_batch(0.5) is None
        change(cluster, edit)
        cluster.database.put("app/k", "v")
        with pytest.raises(PermissionDenied):
            watch.next_batch(5)
    with pytest.raises(PermissionDenied):
        queue.take(timeout=30)
    assert cluster.database.lock("app/l").acquire(timeout=30)
    assert not lock.held


def test_leases_belong_to_their_user(cluster, app):
    other, lease = database_of(cluster, "other_writer"), app.lease(2)
    app.put("app/k", "v", lease=lease)
    app.put("app/ttl", "v", ttl=1)
    for refused in (
        lambda: other.revoke_lease(lease.id),
        lambda: other.put("other/k", "v", lease=lease.id),
        lambda: app.put("other/k", "v", lease=lease),
        lambda: database_of(cluster, "reader").lease(5),
        other.leases,
    ):
        with pytest.raises(PermissionDenied):
            refused()
    cluster.run_for(5)
    assert dict(cluster.database.scan()) == {b"app/k": b"v"}
    lease.revoke()
    assert cluster.database.count() == 0


def test_an_add_with_a_ttl_is_retried_if_another_overtakes_it(cluster, app, monkeypatch):
    named_lease = keeping.named_lease

    def read_before_another_add(*arguments):
        monkeypatch.setattr(keeping, "named_lease", named_lease)
        found = yield from named_lease(*arguments)
        yield from keeping.add_keeping(app._core, b"app/calls", 1, keeping.Lifetime(ttl=5))
        return found

    monkeypatch.setattr(keeping, "named_lease", read_before_another_add)
    assert database_of(cluster, "app_writer").add("app/calls", ttl=600) == 2
    cluster.run_for(7)
    assert app.get("app/calls") is None


def test_a_user_adds_to_a_permanent_key_in_a_new_cluster(app):
    assert [app.add("app/count") for _ in range(3)] == [1, 2, 3]


def test_a_user_reads_and_keeps_a_ttl_that_another_has_set(cluster, app):
    cluster.database.add("app/calls", ttl=100)
    assert (app.add("app/calls", ttl=5), app.ttl("app/calls")) == (2, pytest.approx(100, abs=5))
    with pytest.raises(PermissionDenied):
        database_of(cluster, "other_writer").ttl("app/calls")


def test_lease_from_before_enabling_ends_alone(cluster, app, monkeypatch):
    as_certificates(monkeypatch)
    change(cluster, partial(editing.set_enabled, False))
    old = app.lease(3)
    change(cluster, partial(editing.set_enabled, True))
    new = app.lease(3)
    cluster.run_for(6)
    assert old.expired and [each.id for each in cluster.database.leases()] == [new.id]


def test_recipes_work_for_names_with_the_prefix(cluster, app):
    with app.lock("app/l") as lock, app.transaction() as tx:
        tx.guard(lock)
        tx.put("app/k", "v")
    with app.semaphore("app/s", 2):
        app.barrier("app/b", 1).wait()
    app.queue("app/q").put("job")
    app.queue("app/q").take(timeout=5).ack()
    with app.register("app/web", "host:1"):
        assert len(database_of(cluster, "app_reader").services("app/web")) == 1
    with pytest.raises(PermissionDenied, match="lock 'other/l'"):
        app.lock("other/l").acquire()
    with pytest.raises(PermissionDenied, match="have a lease"):
        database_of(cluster, "app_reader").lock("app/l").acquire()


def test_mappings_work_for_names_with_the_prefix(cluster, app):
    orders, readable = app.mapping("app/orders"), database_of(cluster, "app_reader").mapping("app/orders")
    orders.update({1: "tea", 2: "jam"})
    assert (dict(readable), len(readable)) == ({1: "tea", 2: "jam"}, 2)
    for refused in (readable, app.mapping("app"), app.mapping("other/app/")):
        with pytest.raises(PermissionDenied):
            refused[3] = "ham"
    orders.clear()
    assert not cluster.database.mapping("app/orders")


def test_a_prefix_covers_the_recorded_codecs_of_its_names(cluster, app):
    app.mapping("app/stock", codec="json")["a"] = 5
    app.queue("app/jobs", codec="json").put(5)
    for reader in database_of(cluster, "app_reader"), database_of(cluster, "reader"):
        assert reader.mapping("app/stock")["a"] == 5
        with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
            reader.mapping("app/stock", codec="cbor")["a"]
        with pytest.raises(argosy.DecodeError, match="'json', not 'cbor'"):
            reader.queue("app/jobs", int, codec="cbor").peek()
        with pytest.raises(PermissionDenied):
            reader.set_codec("app/stock", "cbor")
    with pytest.raises(PermissionDenied):
        app.set_codec("other/stock", "json")
    app.set_codec("app/stock", None)


def test_a_prefix_that_covers_only_the_items_of_a_mapping_needs_no_record(cluster):
    grant = Grant("write", "prefix", cluster.database.mapping("stock").prefix)
    change(cluster, partial(editing.grant_roles, "nobody", (grant,)))
    database_of(cluster, "nobody").mapping("stock")["a"] = 5
    with database_of(cluster, "nobody").transaction() as tx:
        tx.mapping("stock")["b"] = tx.mapping("stock")["a"]
    assert cluster.database.mapping("stock").copy() == {"a": 5, "b": 5}


@pytest.mark.parametrize("part", [b"", b"P eu\x00"])
def test_a_role_that_covers_only_the_items_uses_the_recorded_codec(cluster, part):
    stock = cluster.database.mapping("stock", codec="json")
    stock["eu", 1] = 5
    change(cluster, partial(editing.grant_roles, "nobody", (Grant("write", "prefix", stock.prefix + part),)))
    limited = database_of(cluster, "nobody")
    limited.mapping("stock")["eu", 2] = 6
    assert (limited.mapping("stock")["eu", 1], stock["eu", 2]) == (5, 6)
    with pytest.raises(argosy.PermissionDenied):
        limited.set_codec("stock", "cbor")


def test_a_bound_is_checked_for_a_role_that_covers_a_part_of_a_mapping(cluster):
    stock = cluster.database.mapping("stock")
    stock.update({("de", "x"): 0, ("eu", 1): 0, ("eu", 2): 0})
    change(cluster, partial(editing.grant_roles, "nobody", (Grant("write", "prefix", stock.prefix + b"P eu\x00"),)))
    limited = database_of(cluster, "nobody").mapping("stock")
    with pytest.raises(argosy.BadInput, match="does not have the type"):
        limited.delete_range(start=("eu", "2"), prefix=("eu",))
    assert limited.delete_range(start=("eu", 2), prefix=("eu",)) == 1


def test_sql_roles(cluster):
    def execute(user, statement):
        with argosy.dbapi.connect(database_of(cluster, user), autocommit=True) as connection:
            cursor = connection.execute(statement)
            return cursor.fetchall() if cursor.description else None

    execute("sql_writer", "CREATE TABLE t (id SERIAL PRIMARY KEY, n INT)")
    execute("sql_writer", "INSERT INTO t (n) VALUES (1), (2)")
    execute("sql_writer", "CREATE INDEX by_n ON t (n)")
    execute("sql_writer", "ALTER TABLE t ADD COLUMN m INT DEFAULT 3")
    assert execute("sql_reader", "SELECT sum(n), max(m) FROM t") == [(3, 3)]
    for user, statement in (
        ("sql_reader", "INSERT INTO t (n) VALUES (3)"),
        ("sql_reader", "DELETE FROM t"),
        ("sql_reader", "CREATE INDEX by_m ON t (m)"),
        ("sql_reader", "DROP TABLE t"),
        ("app_writer", "SELECT * FROM t"),
    ):
        with pytest.raises(argosy.dbapi.ProgrammingError, match=f"user {user} may not") as caught:
            execute(user, statement)
        assert caught.value.sqlstate == "42501"
    execute("sql_writer", "DROP TABLE t")


def test_refusal_after_a_lost_reply_leaves_the_outcome_unknown(cluster, app):
    app.put("app/k", "old")
    router = cluster.database.router

    def lose_first_reply(coroutine):
        yield next(coroutine)
        yield from editing.change_rules(router, partial(editing.remove_user, "app_writer"), 10.0)
        yield from router.get_timestamps()
        yield from coroutine

    with pytest.raises(argosy.OutcomeUnknown, match="there is no user app_writer") as caught:
        cluster.database.runner.run(lose_first_reply(act_as("app_writer", app._core.put(b"app/k", b"new"))))
    assert cluster.database.outcome(caught.value.ticket)


@pytest.mark.parametrize("removes_sender", [False, True])
def test_change_whose_reply_is_lost_does_not_undo_a_later_one(cluster, removes_sender):
    router = cluster.database.router
    roles = (Grant("write"),)
    change(cluster, partial(editing.add_user, "sender", (Grant("admin"),), ""))

    def revoke(rules):
        rules = editing.revoke_roles("reader", roles, rules)
        return editing.remove_user("sender", rules) if removes_sender else rules

    def grant_and_lose_the_reply():
        grant = editing.change_rules(router, partial(editing.grant_roles, "reader", roles), 10.0)
        send = next(grant)
        while type(send.message) is not SetAccessRules:
            send = grant.send((yield send))
        yield send
        yield from editing.change_rules(router, revoke, 10.0)
        yield from act_as("sender", grant)

    with pytest.raises(argosy.OutcomeUnknown, match="argosy auth status"):
        cluster.database.runner.run(grant_and_lose_the_reply())
    assert cluster.database.runner.run(editing.read_rules(router, 10.0)).find("reader").grants == ROLES["reader"]


def ask(cluster, node, user):
    def send():
        return (yield Send(node, 0, 0, GetStaleTimestamp(1.0), 3.0))

    return cluster.database.runner.run(act_as(user, send()))


def test_node_without_current_rules_refuses(cluster):
    def is_refused_by_3():
        node = next(each for each in cluster._ready_cluster.cluster.nodes if each.up and each.store.identity.node == 3)
        lines = []
        node.store.access.audit.write = lambda _, **fields: lines.append(fields["why"])
        return ask(cluster, 3, "reader") == NotLeader(0, 0) and any("cannot get the current" in each for each in lines)

    cluster.database.put("k", "v")  # The client learns the addresses of all nodes.
    assert not is_refused_by_3()
    cluster.partition({3}, {1, 2})
    change(cluster, partial(editing.remove_user, "reader"))
    cluster.run_for(VALID_SECONDS)
    assert is_refused_by_3()
    cluster.crash(3)
    cluster.restart(3)
    cluster.run_for(1)
    ask(cluster, 3, "reader")  # This goes through another node, while the client reconnects.
    cluster.run_for(1)
    assert is_refused_by_3()
    cluster.heal()
    cluster.run_for(5)
    assert type(ask(cluster, 3, "reader")) is Denied


@pytest.mark.sampled(every=4)
@pytest.mark.extended
@pytest.mark.parametrize("seed", [0, 1, 2, 33])
def test_admins_that_remove_each_other_under_faults_leave_one(seed):
    rng, names = Random(seed), ("a", "b", "c")

    def remove(router, actor, victim):
        try:
            yield from act_as(actor, editing.change_rules(router, partial(editing.remove_user, victim), 10.0))
        except OPERATION_ERRORS:
            return None
        return victim

    with argosy.testing.cluster(nodes=3, seed=seed, network="random") as cluster:
        router, run = cluster.database.router, cluster.database.runner.run
        for _ in range(4):
            change(cluster, lambda _: RULES.replace(enabled=False, users=()))
            for name in names:
                change(cluster, partial(editing.add_user, name, (Grant("admin"),), ""))
            change(cluster, partial(editing.set_enabled, True))
            node = rng.choice(cluster.nodes)
            cluster.crash(node)
            removals = [remove(router, actor, victim) for actor in names for victim in names]
            removed = set(run(iter(Gather(tuple(rng.sample(removals, len(removals))))))) - {None}
            cluster.restart(node)
            left = {user.name for user in run(editing.read_rules(router, 10.0)).users}
            assert left and removed and not left & removed
            cluster.run_for(VALID_SECONDS)
            for name in removed:
                with pytest.raises(PermissionDenied):
                    database_of(cluster, name).get("k")
