"""Errors of S3 storage, which must not reveal credentials. tests/apps/seaweedfs/ runs a real server."""

import os
import threading
import traceback
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

import argosy
from argosy.backup.storage import s3
from argosy.backup.storage.base import RequestFailed

SECRET = "hunter2hunter2"
CONTENT = bytes(range(200))


class Handler(BaseHTTPRequestHandler):
    """A server that quotes the signature in its refusals, and cuts off some downloads."""

    def do_GET(self):
        span = self.headers["Range"]
        first, last = map(int, span.removeprefix("bytes=").split("-")) if span else (0, 0)
        error = f"<Error><Code>AccessDenied</Code><Message>{self.headers['Authorization']}</Message></Error>"
        body = CONTENT[first : last + 1] if span else error.encode()
        self.send_response(206 if span else 403)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.server.cuts -= 1
        self.wfile.write(body[:5] if self.server.cuts >= 0 else body)

    def log_message(self, *_):
        pass


@pytest.fixture
def server(monkeypatch):
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.cuts = 0
        variables = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}", "AWS_EC2_METADATA_DISABLED": "true"}
        variables |= dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), SECRET)
        monkeypatch.setattr(os, "environ", variables)
        monkeypatch.setattr(s3, "PAUSE_SECONDS", 0.001)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.mark.parametrize(
    ("url", "variables", "advice"),
    [
        ("s3://bucket/main", {}, "403 AccessDenied; check AWS_ACCESS_KEY_ID"),
        ("s3://bucket/main", {"AWS_ENDPOINT_URL": f"no url {SECRET}"}, "settings are not usable"),
        ("s3://bucket/main", {"AWS_ACCESS_KEY_ID": f"{SECRET}\nx"}, "request failed"),
        (f"s3://user:{SECRET}@bucket/main", {}, "must have the form"),
        (f"s3://bucket/main?AWS_SECRET_ACCESS_KEY={SECRET}", {}, "must have the form"),
        ("gs://bucket/main", {}, "must have the form"),
    ],
)
def test_an_error_gives_advice_and_no_credentials(server, monkeypatch, url, variables, advice):
    monkeypatch.setattr(s3, "ATTEMPTS", 1)
    os.environ.update(variables)
    with pytest.raises(argosy.BackupError, match=advice) as raised:
        argosy.list_backups(url)
    assert SECRET not in "".join(traceback.format_exception(raised.value))


def test_a_download_that_is_cut_off_is_repeated_a_few_times(server):
    client, server.cuts = s3.new_client(), s3.ATTEMPTS - 1
    assert s3.Download(client, "bucket", "key", len(CONTENT)).readall() == CONTENT
    server.cuts = s3.ATTEMPTS
    with pytest.raises(RequestFailed):
        s3.Download(client, "bucket", "key", len(CONTENT)).readall()
    client.close()
