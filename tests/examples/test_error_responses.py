"""The examples tell an HTTP client whether a failed request may have been written.

tests/live/test_web_examples.py runs them under their servers.
"""

import asyncio
import runpy
from contextlib import closing
from pathlib import Path

import pytest

import argosy
from argosy import dbapi

EXAMPLES = Path(__file__).resolve().parents[2] / "examples"
STATUSES = {"Aborted": 503, "Unavailable": 503, "OutcomeUnknown": 504}


def raising(error):
    def endpoint():
        raise error

    return endpoint


def test_flask_application(tmp_path, monkeypatch):
    monkeypatch.setenv("ARGOSY_DATA", str(tmp_path))
    example = runpy.run_path(str(EXAMPLES / "flask_app" / "app.py"))
    app = example["app"]
    with closing(example["db"]):
        for name in STATUSES:
            app.add_url_rule(f"/{name}", name, raising(getattr(argosy, name)("why")))
        assert {name: app.test_client().get(f"/{name}").status_code for name in STATUSES} == STATUSES


@pytest.mark.parametrize(("module", "arguments"), [(argosy, ["why"]), (dbapi, ["why", "00000"])])
def test_fastapi_service(module, arguments):
    app = runpy.run_path(str(EXAMPLES / "fastapi_service" / "app.py"))["app"]

    async def status_of(path):
        messages = asyncio.Queue()
        scope = {"type": "http", "method": "GET", "path": path, "headers": [], "query_string": b""}
        await app(scope, asyncio.Queue().get, messages.put)
        return messages.get_nowait()["status"]

    for name in STATUSES:
        app.get(f"/{name}")(raising(getattr(module, name)(*arguments)))
    assert {name: asyncio.run(status_of(f"/{name}")) for name in STATUSES} == STATUSES
