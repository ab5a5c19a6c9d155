"""Tests of `db.trace()` on real databases, and of its export to OpenTelemetry."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import anyio
import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.semconv.attributes.db_attributes import DB_OPERATION_NAME, DB_SYSTEM_NAME
from opentelemetry.semconv.attributes.error_attributes import ERROR_TYPE
from opentelemetry.trace import SpanKind, StatusCode

import argosy
from argosy import dbapi
from argosy.node.protocol.recorder import RECORDERS
from argosy.txn.tracing.recording import REQUESTS_MAX
from argosy.txn.tracing.waterfall import ROWS_MAX
from tests.argosy.event_loops import on_each_loop


def kinds(trace):
    """Return the successful data requests. The others depend on the machine's speed."""
    return [each.kind for each in trace.requests if each.plane == "data" and not each.failure]


@pytest.fixture(scope="module")
def memory():
    with argosy.open(":memory:") as db:
        db.split("m")
        yield db


def test_only_the_calls_of_the_block_are_recorded(opener, memory):
    with opener() as db, ThreadPoolExecutor(1) as pool:
        pool.submit(db.put, "a", "0").result()
        with db.trace() as trace:
            db.put("a", "1")
            pool.submit(db.add, "other thread").result()
            memory.add("other database")
            assert [db.get("a") for _ in range(5)] == [b"1"] * 5
        db.get("a")
    assert kinds(trace) == ["put"] + ["get"] * 5
    assert {"disk", "node", "program"} <= trace.causes.keys()
    assert sum(trace.causes.values()) == pytest.approx(trace.seconds)


@on_each_loop
async def test_each_task_has_its_own_trace(db):
    async def work(kind, *arguments):
        async with db.trace() as trace:
            for _ in range(3):
                await getattr(db, kind)(*arguments)
        assert kinds(trace) == [kind] * 3

    async with anyio.create_task_group() as group:
        group.start_soon(work, "put", "a", "1")
        group.start_soon(work, "get", "a")
        await db.add("untraced")


@on_each_loop
async def test_a_task_that_outlives_the_block_is_no_longer_recorded(db):
    async with anyio.create_task_group() as group:
        with db.trace() as trace:
            group.start_soon(db.put, "a", "1")
    assert str(trace) == "No time was spent in the database."


def test_traces_can_end_out_of_order(memory):
    with memory.trace() as outer, ExitStack() as first:
        first.enter_context(memory.trace())
        with memory.trace() as second:
            first.close()
            memory.put("a", "1")
        memory.get("a")
    assert (kinds(second), kinds(outer)) == (["put"], ["get"])
    assert not RECORDERS.get()


def test_shared_database(tmp_path):
    with argosy.open(tmp_path, shared=True) as first, argosy.open(tmp_path, shared=True) as second:
        for db in (first, second):
            with db.trace() as trace:
                db.put("a", "1")
            assert kinds(trace) == ["put"] and "disk" in trace.causes


@pytest.mark.parametrize("dialect", ["argosy", "postgres"])
def test_sql(memory, dialect):
    with closing(dbapi.connect(memory, dialect=dialect, autocommit=True)) as connection:
        connection.execute(f"CREATE TABLE {dialect} (id integer PRIMARY KEY)")
        if dialect == "postgres":
            connection.execute("SET statement_timeout = '1h'")  # Its waits run in the background.
        with memory.trace() as trace:
            connection.execute(f"INSERT INTO {dialect} VALUES (1)")
        assert "commit" in str(trace) and "disk" in trace.causes
        for _ in range(5):  # The later ones need no coroutine.
            with memory.trace() as trace:
                assert connection.execute(f"SELECT id FROM {dialect} WHERE id = 1").fetchall() == [(1,)]
            assert kinds(trace)


def test_a_trace_is_bounded(memory):
    with memory.trace() as trace:
        for _ in range(REQUESTS_MAX):
            memory.get("a")
        memory.put("a", "1")
    assert len(trace.requests) == REQUESTS_MAX and trace.omitted and "disk" in trace.causes
    assert len(str(trace).splitlines()) < ROWS_MAX + 20 and "more not shown" in str(trace)


def test_misuse_is_refused(memory):
    with pytest.raises(TypeError, match="get_tracer"):
        memory.trace(tracer=True)
    with memory.trace() as trace, pytest.raises(RuntimeError, match="only once"), trace:
        pass


@pytest.mark.parametrize("keys", [False, True])
def test_spans_reach_the_sdk(memory, keys):
    exporter = InMemorySpanExporter()
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    tracer = provider.get_tracer("shop")
    trace = memory.trace("sell", tracer=tracer, keys=keys)
    with tracer.start_as_current_span("caller"), pytest.raises(argosy.VersionMismatch), trace:
        memory.run(lambda tx: [tx.put(key, "hidden value") for key in ("a secret", "z secret")])
        memory.put("a secret", "hidden value", if_version=0)
    spans = exporter.get_finished_spans()
    assert [each.name for each in spans] == [each.kind for each in trace.requests] + ["sell", "caller"]
    by_name = {each.name: each for each in spans}
    for child, parent in (("prewrite", "commit"), ("commit", "sell"), ("sell", "caller")):
        span = by_name[child]
        assert span.parent.span_id == by_name[parent].context.span_id and span.kind is SpanKind.CLIENT
        assert (span.attributes[DB_SYSTEM_NAME], span.attributes[DB_OPERATION_NAME]) == ("argosy", child)
        assert span.start_time < span.end_time <= by_name[parent].end_time
    root = by_name["sell"]
    assert (root.status.status_code, root.attributes[ERROR_TYPE]) == (StatusCode.ERROR, "VersionMismatch")
    for text in (str(trace), "".join(each.to_json() for each in spans)):
        assert ("secret" in text) == keys and "hidden" not in text
