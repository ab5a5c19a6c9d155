"""The parts of the gateway that need no cluster."""

import socket

import pytest
import trio
from click.testing import CliRunner
from trio.testing import wait_all_tasks_blocked

from argosy.cli import main
from argosy.gateway.base import server
from argosy.gateway.base.asgi import Response, route
from argosy.gateway.base.config import GatewayConfig
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.shared import SharedQuery
from argosy.gateway.http.console.events import EventHistory
from argosy.gateway.http.console.series import RequestSeries, quantile
from argosy.gateway.process import protocols
from argosy.gateway.process.listeners import local_address
from argosy.runtime.monitoring.messages import NodeEvent, NodeMetricsResponse
from argosy.runtime.monitoring.meter import RequestMeter


@pytest.mark.parametrize(
    ("address", "message"),
    [
        ("0.0.0.0:0", "--http: other machines can reach 0.0.0.0:0; pass --tls-dir, or --insecure"),
        ("8080", "--http: '8080' is not a valid address"),
    ],
)
def test_bad_address_is_refused_before_the_directory_is_created(tmp_path, address, message):
    result = CliRunner().invoke(main, ["start", f"--data={tmp_path}/data", "--listen=127.0.0.1:0", f"--http={address}"])
    assert result.exit_code and message in result.stderr
    assert not list(tmp_path.iterdir())


def test_missing_extra_is_named(tmp_path, monkeypatch):
    monkeypatch.setattr(protocols, "find_spec", lambda name: None)
    result = CliRunner().invoke(main, ["start", f"--data={tmp_path}", "--listen=127.0.0.1:0", "--http=127.0.0.1:0"])
    assert result.exit_code == 1 and "pip install '.[http]'" in result.stderr


def test_wildcard_listener_is_reached_over_loopback():
    assert list(map(local_address, ["0.0.0.0:1", "[::]:1", "10.0.0.1:1"])) == ["127.0.0.1:1", "[::1]:1", "10.0.0.1:1"]


@pytest.fixture
async def connect(nursery):
    """Serve two pages, and return a function that opens a connection and sends some bytes."""

    async def small(_):
        return Response(b"hello")

    async def huge(_):
        return Response(bytes(32 << 20))

    listener = socket.create_server(("127.0.0.1", 0))
    gateway = Gateway(GatewayConfig(1, "", 0, "", None, False, False, {}, []), None, None, None)
    streams = []

    async def connect(data):
        if not streams:  # A test changes the limits before this.
            application = route({"/": small, "/huge": huge}, {"db1"})
            nursery.start_soon(server.serve_application, gateway, listener.dup(), application)
        streams.append(stream := await trio.open_tcp_stream(*listener.getsockname()))
        await stream.send_all(data)
        return stream

    with listener:
        yield connect
    for each in streams:
        each.socket.close()


def get(path="/", host="localhost", extra=""):
    return f"GET {path} HTTP/1.1\r\nHost: {host}\r\n{extra}\r\n".encode()


@pytest.mark.parametrize(
    ("request_bytes", "status"),
    [
        *((get(host=host), 200) for host in ("LocalHost:80", "127.0.0.1:1", "[::1]:1", "db1")),
        *((get(host=host), 421) for host in ("evil.example", "localhost.evil.example", "127.0.0.1.evil.example:1")),
        (get("/../etc/passwd"), 404),
        (get(extra="Content-Length: 2\r\n").replace(b"GET", b"POST") + b"{}", 405),
        (get(extra="Cookie: " + "x" * 20_000)[:-2], 431),
        (get(extra="Cookie: " + "x" * 20_000 + "\r\n"), 431),
        (b"\x16\x03\x01 not HTTP\r\n\r\n", 400),
    ],
    ids=lambda each: str(each)[:50],
)
async def test_raw_request_gets_the_matching_http_status(connect, request_bytes, status):
    assert (await (await connect(request_bytes)).receive_some()).startswith(b"HTTP/1.1 %d" % status)


async def test_new_connection_displaces_the_oldest(connect, monkeypatch):
    monkeypatch.setattr(server, "CONNECTIONS_MAX", 2)
    monkeypatch.setattr(server, "IDLE_SECONDS", 3_600)
    streams = []
    for _ in range(3):
        streams.append(await connect(get()))
        assert b" 200" in await streams[-1].receive_some()
    assert b"".join([chunk async for chunk in streams[0]]) in (b"", b"hello")


async def test_unfinished_request_is_dropped(connect, monkeypatch):
    monkeypatch.setattr(server, "IDLE_SECONDS", 0.01)
    assert await (await connect(get()[:-2])).receive_some() == b""


async def test_client_that_does_not_read_is_dropped(connect, monkeypatch):
    monkeypatch.setattr(server, "IDLE_SECONDS", 0.5)
    stream = await connect(get("/huge"))
    with pytest.raises(trio.BrokenResourceError):
        while True:  # Sending keeps the connection from being idle, and fails once it is closed.
            await stream.send_all(b"G")
            await trio.lowlevel.checkpoint()


async def test_concurrent_callers_share_one_query(mock_clock):
    calls = []

    async def query():
        calls.append(None)
        await wait_all_tasks_blocked()
        mock_clock.jump(2)

    shared = SharedQuery(query, 0.05)
    async with trio.open_nursery() as nursery:
        for _ in range(50):
            nursery.start_soon(shared.get)
    assert len(calls) == 1
    mock_clock.jump(0.06)
    await shared.get()
    assert len(calls) == 2


def counters(incarnation, now, puts):
    meter = RequestMeter(float)
    requests = (*meter.requests(), ("put", "ok", puts), ("put", "retry", 5 * puts))
    return NodeMetricsResponse(incarnation, now, requests, meter.latencies(), {}, ((), 0.0), {}, (), None)


def test_rates_skip_a_restart_and_old_points_expire():
    series, rates = RequestSeries(), []
    for now, reply in ((0, (1, 10, 500)), (2, (1, 12, 700)), (4, (2, 14, 10)), (303, (2, 15, 40))):
        series.add(7, counters(*reply))
        rates.append(series.end_interval(now))
    assert rates == [{}, {7: 100}, {}, {7: 30}]
    assert list(series.points) == [(303, 0, 30, 0, None, None)]


def test_quantile_interpolates_within_its_bucket():
    assert quantile([50, 0, 100] + [0] * 13, 2 / 3) == 0.000375
    assert quantile([0] * 15 + [1], 0.5) == 10


def test_change_that_happens_again_is_listed_again():
    history = EventHistory()
    for time, node in enumerate((3, 1, 3), 1):
        history.add(node, [NodeEvent(time, "became placement driver leader", {})])
    assert [each["text"] for each in history.to_json()] == [f"Node {n} leads the placement driver" for n in (3, 1, 3)]


def test_event_that_every_replica_reports_is_listed_once_and_survives_a_burst():
    history = EventHistory()
    for node in (1, 2, 3):
        history.add(node, [NodeEvent(node, "replica moved", {"range": "0", "from_node": "1", "to_node": "4"})])
    history.add(1, [NodeEvent(50 + n, "range split", {"range": str(n + 1), "new_range": "{x}"}) for n in range(100)])
    texts = [each["text"] for each in history.to_json()]
    assert texts[20:] == ["The placement driver moved from node 1 to node 4"]
    assert texts[0] == "Range {x} split from range 100" and history.cursor(1) == 149
