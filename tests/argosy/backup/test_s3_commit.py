"""The commit of a backup on S3 servers that refuse some puts. The server is a mock on loopback."""

import os
import threading
from base64 import b64encode
from contextlib import closing
from hashlib import md5
from http.server import BaseHTTPRequestHandler, HTTPServer
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

import argosy
from argosy.backup.storage import s3

URL = "s3://bucket/main"


class Handler(BaseHTTPRequestHandler):
    """A bucket that requires checksums, and answers conditional puts with the statuses in `refusals`."""

    protocol_version = "HTTP/1.1"

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Connection", "close")
        self.end_headers()
        self.wfile.write(body)

    def do_PUT(self):
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.headers["Content-MD5"] != b64encode(md5(body).digest()).decode():
            return self.answer(400)
        status = self.server.refusals.pop() if self.server.refusals and "If-None-Match" in self.headers else 200
        if status in (200, 500):
            self.server.objects[self.path] = body
        return self.answer(status)

    def do_DELETE(self):
        self.server.objects.pop(self.path, None)
        self.answer(204)

    def do_GET(self):
        if self.path in self.server.objects:
            return self.answer(206, self.server.objects[self.path])
        rows = "".join(
            f"<Contents><Key>{path.removeprefix('/bucket/')}</Key><Size>{len(body)}</Size></Contents>"
            for path, body in self.server.objects.items()
        )
        return self.answer(200, f"<Result>{rows}</Result>".encode())

    def log_message(self, *_):
        pass


@pytest.fixture(scope="module")
def db():
    with argosy.open(":memory:") as opened:
        opened["key"] = "value"
        yield opened


@pytest.fixture
def server(monkeypatch):
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.objects = {}
        variables = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{server.server_port}", "AWS_EC2_METADATA_DISABLED": "true"}
        variables |= dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "dummy")
        variables |= dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"), os.devnull)
        monkeypatch.setattr(os, "environ", variables)
        monkeypatch.setattr(s3, "PAUSE_SECONDS", 0.001)
        monkeypatch.setattr(s3, "ATTEMPTS", 2)
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.mark.parametrize("refusals", [[409], [501, 501]])
def test_manifest_is_sent_again(db, server, refusals):
    server.refusals = refusals.copy()
    assert db.backup(URL).number == 1


@pytest.mark.parametrize("refusals", [[403], [409, 409]])
def test_refused_backup_leaves_nothing(db, server, refusals):
    server.refusals = refusals.copy()
    with pytest.raises(argosy.BackupError, match=str(refusals[0])):
        db.backup(URL)
    assert not server.objects


def test_files_stay_if_the_manifest_may_have_been_written(db, server):
    server.refusals = [403, 500]
    with pytest.raises(argosy.BackupError):
        db.backup(URL)
    assert db.backup(URL).base == 1


def test_all_parts_but_the_last_have_one_size(monkeypatch):
    monkeypatch.setattr(s3, "PART_BYTES", 4)
    client = MagicMock()
    upload = s3.Upload(client, "bucket", "key")
    for block in (b"abc", b"de", b"fghijklmn"):
        upload.write(block)
    upload.finish()
    assert [each.kwargs["Body"] for each in client.upload_part.call_args_list] == [b"abcd", b"efgh", b"ijkl", b"mn"]


def test_parts_grow_late_and_stay_within_the_limits_of_s3():
    sizes = [s3.part_bytes(each) for each in range(10_000)]
    assert sizes.count(s3.PART_BYTES) == s3.EQUAL_PARTS
    assert max(sizes) <= 5 << 30 and sum(sizes) > 3 << 40


def test_pauses_between_attempts_outlast_a_restart_of_the_server(server, monkeypatch):
    pauses = []
    monkeypatch.setattr(s3, "ATTEMPTS", 3)
    monkeypatch.setattr(s3, "PAUSE_SECONDS", 0.5)
    monkeypatch.setattr(s3, "Event", lambda: SimpleNamespace(wait=pauses.append))
    server.refusals = [502, 502]
    with closing(s3.new_client()) as client:
        s3.ExclusivePut(client, "bucket", "key", b"").send()
    assert pauses == [0, 0.5, 1]
