"""Argosy does not depend on the defaults of the interpreter, and says so where it cannot run."""

import asyncio
import errno
import os
import ssl
import sys
import threading
from http.server import HTTPServer, SimpleHTTPRequestHandler
from types import SimpleNamespace

import anyio
import anyio.lowlevel
import lmdb
import pytest
from cryptography import x509

import argosy
from argosy.cli.check import check_directory
from argosy.gateway.base.certificate import ServerCertificate
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.runtime.aio.asyncio import _outlast_cancellation
from tests.argosy.import_support import run_python


@pytest.fixture(scope="module")
def data(tmp_path_factory):
    path = tmp_path_factory.mktemp("data")
    with argosy.open(path) as db:
        db["a"] = "1"
    return path


@pytest.mark.parametrize("folder", ["state", "journal"])
def test_unreadable_folder_is_neither_lost_nor_damaged(data, monkeypatch, folder):
    def refusing(function):  # Permissions do not stop root.
        def call(path, *arguments, **named):
            if f"/{folder}/" in f"/{path}":
                raise PermissionError(errno.EACCES, "Permission denied")
            return function(path, *arguments, **named)

        return call

    monkeypatch.setattr(os, "stat", refusing(os.stat))
    monkeypatch.setattr(os, "open", refusing(os.open))
    for use in argosy.open, check_directory:
        with pytest.raises(argosy.DiskError, match="Permission denied") as raised:
            use(data)
        assert "restore" not in str(raised.value)


def test_missing_lmdb_engine_is_no_damage(data, monkeypatch):
    def refuse(*_, **__):
        raise lmdb.Error("this build has no LMDB 0.x engine")

    monkeypatch.setattr(lmdb, "open", refuse)
    monkeypatch.setattr(lmdb, "version", refuse)
    for use in argosy.open, argosy.compact, check_directory:
        with pytest.raises(argosy.DirectoryError, match=r"intact.*py-lmdb's own wheel"):
            use(data)


def test_authority_needs_no_key_usage(tmp_path, monkeypatch):
    add = x509.CertificateBuilder.add_extension
    monkeypatch.setattr(
        x509.CertificateBuilder,
        "add_extension",
        lambda self, value, critical: self if isinstance(value, x509.KeyUsage) else add(self, value, critical),
    )
    create_ca(tmp_path)
    create_certificate(tmp_path, tmp_path, "node", True, 1, hosts=["127.0.0.1"])
    context = ServerCertificate(str(tmp_path), [], clients=True).context()
    assert context.verify_flags == ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER).verify_flags
    monkeypatch.setenv("SSL_CERT_FILE", str(tmp_path / "ca.crt"))
    monkeypatch.chdir(tmp_path)
    with HTTPServer(("127.0.0.1", 0), SimpleHTTPRequestHandler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = threading.Thread(target=server.handle_request)
        thread.start()
        try:
            assert argosy.Http(f"https://127.0.0.1:{server.server_port}/ca.crt", timeout=60)._failure() == ""
        finally:
            thread.join()


def test_background_thread_inherits_no_context():
    code = """
from contextvars import ContextVar
from argosy.node.base.threads import new_thread
variable = ContextVar("variable", default="empty")
variable.set("inherited")
thread = new_thread("test", lambda: print(variable.get()))
thread.start()
thread.join()"""
    assert run_python("-X", "thread_inherit_context=1", "-c", code).stdout == "empty\n"


@pytest.mark.parametrize(
    ("changes", "is_refused"),
    [
        ({}, True),
        ({"masterpid": lambda: 0}, True),
        ({"masterpid": lambda: 0, "numproc": 1}, False),
        ({"masterpid": os.getppid}, False),
        ({"worker_id": lambda: 1}, False),
        ({"opt": {"py-call-uwsgi-fork-hooks": True}}, False),
    ],
)
def test_open_is_refused_before_uwsgi_forks_without_hooks(data, monkeypatch, changes, is_refused):
    uwsgi = {"worker_id": lambda: 0, "masterpid": os.getpid, "numproc": 2, "opt": {}} | changes
    monkeypatch.setitem(sys.modules, "uwsgi", SimpleNamespace(**uwsgi))
    if is_refused:
        with pytest.raises(argosy.NodeError, match="--py-call-uwsgi-fork-hooks"):
            argosy.open(data, shared=True)
    else:
        argosy.open(data, read_only=True).close()


def test_cancelled_wait_for_a_thread_does_not_spin_under_anyio(monkeypatch):
    waits, released, wait = [], [], asyncio.wait
    monkeypatch.setattr(asyncio, "wait", lambda futures: waits.append(1) or wait(futures))

    async def finish_later(future):
        for _ in range(50):
            await anyio.lowlevel.checkpoint()
        future.set_result("node")

    async def main():
        future = asyncio.get_running_loop().create_future()
        task = asyncio.create_task(finish_later(future))
        with anyio.CancelScope() as scope:
            scope.cancel()
            await _outlast_cancellation(future, released.append)
        await task
        return scope.cancelled_caught

    assert (asyncio.run(main()), len(waits), released) == (True, 2, ["node"])


def test_subinterpreter_is_refused_by_name():
    code = """
from concurrent.futures import InterpreterPoolExecutor
with InterpreterPoolExecutor(1) as pool:
    for code in "import argosy; argosy.open", "import argosy.dbapi":
        print(pool.submit(exec, code).exception())"""
    assert run_python("-c", code).stdout.count("Argosy cannot run in a subinterpreter") == 2


def test_parser_survives_a_small_stack():
    code = """
import threading
from contextlib import suppress
from argosy.sql.base.errors import SqlError
from argosy.sql.parser.pg_query.library import SHORT_TEXT_CHARS, THREAD_TEXT_CHARS, parse_tree
def parse():
    for length in THREAD_TEXT_CHARS, SHORT_TEXT_CHARS:
        with suppress(SqlError), parse_tree("SELECT " + "+-" * (length // 2 - 4) + "a"):
            pass
    print("done")
threading.stack_size(128 << 10)
threading.Thread(target=parse).start()"""
    assert run_python("-c", code).stdout == "done\n"
