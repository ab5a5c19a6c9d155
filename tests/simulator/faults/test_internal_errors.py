"""Tests that a planted exception costs one request or one round, and that one in an apply still stops the node."""

from contextlib import suppress
from unittest.mock import Mock

import pytest
from msgspec import inspect

import argosy
import argosy.testing
from argosy.gateway.postgres.roles import forget_outdated_plans
from argosy.node.base.coroutine import Send
from argosy.node.base.errors import DiskError
from argosy.node.protocol.denials import Denied
from argosy.ranges.placement.catalog import state_machine as catalog
from argosy.ranges.placement.controller import controller
from argosy.ranges.placement.controller.load_meter import LoadMeter
from argosy.runtime.monitoring.messages import GetNodeMetrics
from argosy.runtime.monitoring.meter import Histogram
from argosy.txn.coordinator.commit_state import CommitState
from argosy.txn.coordinator.coordinator import TxnCoordinator
from argosy.txn.requests.count import CountRequest
from argosy.txn.requests.get import GetRequest
from argosy.txn.requests.put import Put
from argosy.txn.requests.read import ReadRequest, Refresh
from argosy.txn.watch.service import WatchService
from tests.compat.message_formats import message_classes

CLASSES = sorted(message_classes(), key=lambda cls: cls.__name__)
QUERIES = [cls for cls in CLASSES if cls.kind in ("query", "nearby")]
SERVICES = [cls for cls in CLASSES if cls.kind == "service" and cls.on_error == "refuse"]


def bug(*_):
    raise KeyError("a secret")


def then_bug(function):
    return lambda *arguments: bug(function(*arguments))


def example(info):
    match info:
        case inspect.StructType() | inspect.NamedTupleType():
            return info.cls(*[example(field.type) for field in info.fields if field.required])
        case inspect.UnionType():
            return example(info.types[0])
        case inspect.TupleType():
            return tuple(map(example, info.item_types))
        case inspect.LiteralType():
            return info.values[0]
    values = {"Int": 1, "Float": 1.0, "Bool": False, "Bytes": b"", "Str": "", "VarTuple": (), "None": None}
    return values[type(info).__name__.removesuffix("Type")]


@pytest.fixture
def cluster(calm_network, internal_errors):
    with argosy.testing.cluster(nodes=3, seed=1, network="random") as opened:
        opened.split("m")
        opened.database["a"] = "old"
        opened.run_for(5)
        opened._ready_cluster.world.contains_errors = True
        yield opened


def stores(cluster):
    return [node.store for node in cluster._ready_cluster.cluster.nodes]


def send(cluster, message, group_id=0, to_leader=True):
    replicas = [store.replicas.by_group[group_id] for store in stores(cluster)]
    replica = next(each for each in replicas if bool(each.leader_term) == to_leader)

    def call():
        return (
            yield Send(replica.store.identity.node, group_id, group_id and replica.machine.range_version, message, 2)
        )

    return cluster.database.runner.run(call())


def assert_fails(cluster, cls, *arguments):
    reply = send(cluster, example(inspect.type_info(cls)), *arguments)
    assert type(reply) is Denied and reply.is_internal and "KeyError" in reply.reason, (cls, reply)


def commit_with_refresh(db):
    with db.transaction() as transaction:
        transaction["b"] = transaction["z"] = transaction["a"]
        list(db.scan())


def test_nodes_survive_an_exception_in_each_class_of_query(cluster, monkeypatch, internal_errors):
    db = cluster.database
    for cls in QUERIES:
        with monkeypatch.context() as patch:
            if cls in catalog._QUERIES:
                patch.setitem(catalog._QUERIES, cls, bug)
            elif hasattr(cls, "read"):
                patch.setattr(cls, "read", bug)
            else:
                patch.setattr(type(stores(cluster)[0].replicas.by_group[0].machine.access), "read", bug)
            with suppress(argosy.InternalError, argosy.Unavailable):  # Nodes send some of these queries themselves.
                commit_with_refresh(db)
            cluster.run_for(0.6)
            patch.setattr(cls, "has_check", False)
            patch.setattr(cls, "within", lambda *_: True)
            assert_fails(cluster, cls, int(hasattr(cls, "read")))
            if cls.kind == "nearby":
                patch.setattr(cls, "try_answer", bug)
                assert_fails(cluster, cls, 1, False)
        commit_with_refresh(db)
    assert cluster.running == (1, 2, 3)
    assert send(cluster, GetNodeMetrics(True)).values["internal_errors"] == internal_errors.total() >= len(QUERIES)


def test_nodes_survive_an_exception_in_each_check_and_service(cluster, monkeypatch):
    for cls in QUERIES + SERVICES:
        with monkeypatch.context() as patch:
            patch.setattr(cls, "has_check", True)
            patch.setattr(cls, "check", bug)
            assert_fails(cluster, cls)
            if cls in SERVICES:
                patch.setattr(cls, "has_check", False)
                for store in stores(cluster):
                    patch.setitem(store.services.handlers, cls, lambda request: (bug() for _ in [request]))
                assert_fails(cluster, cls)
    commit_with_refresh(cluster.database)


@pytest.mark.parametrize(
    ("owner", "method", "operation"),
    [
        (GetRequest, "read", lambda db: db.get("a")),
        (Refresh, "read", commit_with_refresh),
        (Put, "admit", lambda db: db.put("a", "new")),
        (WatchService, "_evaluate", lambda db: db.watch(prefix="a").next_batch(5)),
    ],
)
def test_error_is_definite_and_not_retried(cluster, monkeypatch, internal_errors, caplog, owner, method, operation):
    with monkeypatch.context() as patch, pytest.raises(argosy.InternalError, match="KeyError"):
        patch.setattr(owner, method, then_bug(getattr(owner, method)))
        operation(cluster.database)
    assert internal_errors.total() == 1
    assert "internal error contained" in caplog.text and "secret" not in caplog.text
    assert list(cluster.database.scan()) == [(b"a", b"old")]


def test_failed_query_drops_the_caches_of_its_range(cluster, monkeypatch):
    def lose_reads(query, machine, request, now):
        machines.append((machine, machine.blocks))
        machine.leader_state.low_water_mark = 0
        bug()

    machines = []
    read_ts = cluster.database.put("a", "new")
    monkeypatch.setattr(CountRequest, "read", lose_reads)
    with pytest.raises(argosy.InternalError):
        cluster.database.count("a", "b")
    cluster.database["b"] = "new"
    ((machine, blocks),) = machines
    assert machine.blocks is not blocks and machine.leader_state.low_water_mark > read_ts


def test_coordinator_that_fails_in_a_prewrite_aborts(cluster, monkeypatch):
    with monkeypatch.context() as patch, pytest.raises(argosy.InternalError, match="KeyError"):
        patch.setattr(CommitState, "prewrite", bug)
        commit_with_refresh(cluster.database)
    assert list(cluster.database.scan()) == [(b"a", b"old")]


def test_coordinator_that_fails_after_the_commit_reports_no_definite_error(cluster, monkeypatch, internal_errors):
    monkeypatch.setattr(TxnCoordinator, "_end", bug)
    commit_with_refresh(cluster.database)
    assert (cluster.database["z"], internal_errors.total()) == (b"old", 1)


@pytest.mark.parametrize(
    ("owner", "name"), [(Histogram, "observe"), (LoadMeter, "sample_node"), (controller, "schedule")]
)
def test_failing_observer_or_scheduler_changes_no_result(cluster, monkeypatch, internal_errors, owner, name):
    monkeypatch.setattr(owner, name, bug)
    cluster.run_for(6)
    cluster.split("c")
    commit_with_refresh(cluster.database)
    assert len(cluster.database.ranges()) == 3 and internal_errors.total() > 1


def test_holder_still_learns_at_once_that_its_lock_is_lost(cluster, monkeypatch):
    db = cluster.database
    held = db.lock("job").acquire()
    with monkeypatch.context() as patch:
        patch.setattr(WatchService, "_evaluate", bug)
        assert not held.wait_lost(1)
    entry = held._acquired().entry
    db.runner.run(entry.database.delete(entry.key))
    assert held.wait_lost(2)


def test_gateway_drops_its_plans_if_it_cannot_check_the_grants(cluster, monkeypatch):
    engine = Mock(database_id=0)
    monkeypatch.setattr(ReadRequest, "read", bug)
    cluster.database.runner.run(forget_outdated_plans(cluster.database._core, [engine]))
    engine.schemas.forget.assert_called_once_with(b"")


def test_failed_operator_releases_its_range(cluster, monkeypatch, internal_errors):
    def fail_once(*_):
        patch.undo()
        bug()

    with monkeypatch.context() as patch:
        patch.setattr(controller.OperatorController, "_split", fail_once)
        with suppress(argosy.Unavailable):
            cluster.split("c")
    cluster.split("c")
    assert (len(cluster.database.ranges()), internal_errors.total()) == (3, 1)


@pytest.mark.parametrize(
    ("owner", "method", "error", "is_real"),
    [(Put, "apply", KeyError, True), (GetRequest, "read", DiskError, True), (GetRequest, "read", KeyError, False)],
)
def test_error_in_apply_or_storage_or_a_simulation_is_not_contained(monkeypatch, owner, method, error, is_real):
    def fail(*_):
        raise error("planted")

    with pytest.raises(error, match="planted"), argosy.testing.cluster(nodes=1, seed=1, network="random") as cluster:
        cluster._ready_cluster.world.contains_errors = is_real
        monkeypatch.setattr(owner, method, fail)
        cluster.database["a"] = cluster.database.get("a") or "new"


def test_embedded_database_survives_a_bug_in_pushed_down_sql(tmp_path, monkeypatch, internal_errors):
    from argosy import dbapi
    from argosy.txn.requests.compute import ComputeRequest

    connection = dbapi.connect(tmp_path)
    connection.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, n INTEGER)")
    connection.executemany("INSERT INTO t VALUES (?, 1)", [(number,) for number in range(2000)])
    connection.commit()
    with monkeypatch.context() as patch, pytest.raises(dbapi.InternalError, match="ComputeRequest"):
        patch.setattr(ComputeRequest, "_scan", then_bug(ComputeRequest._scan))
        connection.execute("SELECT sum(n) FROM t").fetchall()
    connection.rollback()
    assert connection.execute("SELECT sum(n) FROM t").fetchall() == [(2000,)]
    connection.close()
