"""Tests of `db.trace()` on real databases, and of its export to OpenTelemetry."""

import re
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

import anyio
import pytest
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.semconv.attributes.db_attributes import DB_OPERATION_NAME, DB_RESPONSE_STATUS_CODE, DB_SYSTEM_NAME
from opentelemetry.semconv.attributes.error_attributes import ERROR_TYPE
from opentelemetry.semconv.attributes.server_attributes import SERVER_ADDRESS, SERVER_PORT
from opentelemetry.trace import INVALID_SPAN, SpanKind, StatusCode, get_current_span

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


@pytest.fixture
def exporter():
    return InMemorySpanExporter()


@pytest.fixture
def tracer(exporter):
    provider = TracerProvider(shutdown_on_exit=False)
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    return provider.get_tracer("shop")


def parents(exporter):
    """Return the name of the parent of each span that is not a request."""
    spans = exporter.get_finished_spans()
    names = {each.context.span_id: each.name for each in spans}
    blocks = (each for each in spans if "argosy.plane" not in each.attributes)
    return {each.name: each.parent and names[each.parent.span_id] for each in blocks}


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
def test_spans_reach_the_sdk(memory, keys, tracer, exporter):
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


@on_each_loop
async def test_trace_goes_on_after_another_task_has_closed_a_generator(db, tracer, exporter, caplog):
    async def pages():
        with db.trace("pages", tracer=tracer):
            yield await db.get("a")

    with db.trace("outer", tracer=tracer) as outer:
        generator = pages()
        await anext(generator)
        async with anyio.create_task_group() as group:
            group.start_soon(generator.aclose)
        await db.put("a", "1")
        with db.trace("later", tracer=tracer):
            await db.get("a")
    assert kinds(outer) == ["put"]
    assert parents(exporter) == {"pages": "outer", "later": "outer", "outer": None}
    assert get_current_span() is INVALID_SPAN and not RECORDERS.get()
    assert not [each for each in caplog.records if each.name.startswith("opentelemetry")]


def test_block_is_the_parent_of_the_spans_inside_it(memory, tracer, exporter):
    with tracer.start_as_current_span("caller"):
        with memory.trace("outer", tracer=tracer):
            with memory.trace("inner", tracer=tracer), tracer.start_as_current_span("program"):
                memory.get("a")
            tracer.start_span("between").end()
        tracer.start_span("after").end()
    expected = {"program": "inner", "inner": "outer", "between": "outer", "outer": "caller", "after": "caller"}
    assert parents(exporter) == {**expected, "caller": None}


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_span_has_the_sqlstate_of_an_error(memory, tracer, exporter, is_wrapped):
    trace = memory.trace("query", tracer=tracer)
    with closing(dbapi.connect(memory)) as connection, pytest.raises(LookupError if is_wrapped else dbapi.Error), trace:
        try:
            connection.execute("SELECT * FROM missing")
        except dbapi.Error as error:
            if is_wrapped:
                raise LookupError from error
            raise
    root = exporter.get_finished_spans()[-1]
    assert (root.attributes[DB_RESPONSE_STATUS_CODE], root.attributes[ERROR_TYPE]) == ("42P01", "42P01")
    assert root.status.status_code is StatusCode.ERROR


def test_error_of_the_program_fails_no_span(memory, tracer, exporter):
    with pytest.raises(ZeroDivisionError), memory.trace("compute", tracer=tracer):
        memory.get("a")
        raise ZeroDivisionError
    root = exporter.get_finished_spans()[-1]
    assert (root.name, root.status.status_code) == ("compute", StatusCode.UNSET) and ERROR_TYPE not in root.attributes


def test_span_of_a_remote_request_names_its_server(tmp_path, tracer, exporter):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
    with argosy.open(tmp_path, listen=f"127.0.0.1:{port}") as embedded, argosy.connect(f"127.0.0.1:{port}") as client:
        for db, expected in ((client, ("127.0.0.1", port)), (embedded, (None, None))):
            with db.trace(tracer=tracer):
                db.put("a", "1")
            put = [each.attributes for each in exporter.get_finished_spans() if each.name == "put"][-1]
            assert (put.get(SERVER_ADDRESS), put.get(SERVER_PORT)) == expected


def test_keys_have_the_notation_of_ranges(memory, tracer, exporter):
    with closing(dbapi.connect(memory, autocommit=True)) as connection:
        connection.execute("CREATE TABLE orders (id INTEGER PRIMARY KEY)")
        with memory.trace(tracer=tracer, keys=True) as trace:
            memory.put(b"\x00\xff", "1")
            memory.mapping("stock")["pear"] = 3
            memory.mapping("stock")["long" * 100] = 3
            connection.execute("SELECT * FROM orders WHERE id = 7").fetchall()
    names = [each.attributes["argosy.key"] for each in exporter.get_finished_spans() if "argosy.key" in each.attributes]
    assert {"0x00ff", "mapping:stock['pear']"} <= set(names) and all(map(str.isprintable, names))
    assert any(re.fullmatch(r"sql:\d+@1\(7\)", each) for each in names)
    assert (b"\x00\xff", "0x00ff") in [(each.key, each.key_name) for each in trace.requests]
    assert "mapping:stock['pear']" in str(trace)
