"""HTTP and TCP health checks, against servers on loopback ports of this process."""

import socket
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import argosy


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.paths.append(self.path)
        self.send_response(self.server.status)
        self.send_header("Location", "/elsewhere")
        self.end_headers()

    def log_message(self, *_):
        pass


@pytest.fixture
def server():
    with HTTPServer(("127.0.0.1", 0), Handler) as running:
        running.status, running.paths, running.url = 204, [], f"http://127.0.0.1:{running.server_port}"
        thread = threading.Thread(target=running.serve_forever, args=(0.01,))
        thread.start()
        yield running
        running.shutdown()
        thread.join()


def test_http_check_follows_the_status_but_no_redirect_and_no_proxy(served_node, server, monkeypatch):
    monkeypatch.setenv("http_proxy", server.url)  # A request through a proxy would name the whole URL.
    check = argosy.Http(f"{server.url}/health?deep=1", interval=0.01, timeout=60)
    with argosy.connect(served_node[0]) as db, db.register("web", "host:1", check=check):
        changes = served_node[1].watch_services("web", passing=False)
        assert next(changes)[0].status == "passing"
        server.status = 302
        assert [(each.status, each.output) for each in next(changes)] == [("critical", "HTTP status 302")]
        server.status = 200
        assert next(changes)[0].status == "passing"
    assert set(server.paths) == {"/health?deep=1"}


def test_tcp_check_passes_once_the_port_listens(served_node):
    db = served_node[1]
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        with db.register("tcp", address, check=argosy.Tcp(address, interval=0.01)) as registration:
            changes = db.watch_services("tcp")
            assert (next(changes), registration.status) == ([], "critical")
            listener.listen()
            assert next(changes)[0].address == address


def test_server_that_never_answers_fails_the_check(served_node):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        check = argosy.Http(f"http://127.0.0.1:{silent.getsockname()[1]}/", timeout=0.05)
        with served_node[1].register("silent", "host:1", check=check) as registration:
            assert registration.status == "critical"


@pytest.mark.parametrize(
    "make",
    [
        lambda: argosy.Http("ftp://127.0.0.1/"),
        lambda: argosy.Http("127.0.0.1:80/health"),
        lambda: argosy.Http("http://user:secret@127.0.0.1/"),
        lambda: argosy.Http("http://127.0.0.1/a\r\nX: y"),
        lambda: argosy.Http("http://127.0.0.1/", interval=0),
        lambda: argosy.Tcp("127.0.0.1"),
        lambda: argosy.Tcp("127.0.0.1:99999"),
        lambda: argosy.Tcp(("127.0.0.1", 1)),
    ],
)
def test_invalid_check_is_rejected_when_it_is_created(make):
    with pytest.raises(argosy.BadInput):
        make()
