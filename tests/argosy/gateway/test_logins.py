"""Password logins at the gateway, and sessions that act for a user, against a real node."""

from base64 import b64encode
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import pytest
import trio

import argosy
from argosy.gateway.access import logins as logins_module
from argosy.gateway.access.basic import require_login
from argosy.gateway.access.logins import FREE_FAILURES_PER_NAME, Logins, Throttle
from argosy.gateway.access.session import UserSession
from argosy.gateway.base.asgi import Credentials, Request, Response
from argosy.gateway.base.context import open_gateway
from argosy.txn.access import editing
from argosy.txn.access.passwords import derive_verifier
from tests.argosy.runtime.remote_support import address_of
from tests.txn.access.support import RULES


@pytest.fixture
def db(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as opened:
        rules = RULES
        for name in ("admin", "reader"):
            rules = editing.set_verifier(name, derive_verifier(b"right:\xc3\xa9", b"salt").to_text(), rules)
        opened.runner.run(editing.change_rules(opened.router, lambda _: rules, 30.0))
        yield opened


@contextmanager
def gateway_of(db):
    config = SimpleNamespace(node=1, node_address=address_of(db), tls_dir=None)
    with open_gateway(config, SimpleNamespace(info=lambda *_, **__: None)) as gateway:
        yield gateway


async def echo_user(request):
    return Response(request.user.encode())


def request(credentials, host="192.0.2.1"):
    return Request("/", {}, {"authorization": "Basic " + b64encode(credentials.encode()).decode()}, host)


async def test_handler_needs_the_password_of_an_admin(db):
    with gateway_of(db) as gateway:
        handler = require_login(Logins(gateway), echo_user)
        for headers in ({}, {"authorization": "Basic \xe9"}, {"authorization": "Bearer x"}):
            response = await handler(Request("/", {}, headers))
            assert response.status == 401 and "www-authenticate" in response.headers
        assert await handler(request("admin:right:é")) == Response(b"admin")
        assert (await handler(request("reader:right:é"))).status == 403
        wrong, *others = [await handler(request(each)) for each in ("admin:wrong", "nobody:", "unknown:x", "\n:x")]
        assert wrong.status == 401 and others == [wrong] * 3
        for edit, status in (
            (partial(editing.set_verifier, "admin", ""), 401),
            (partial(editing.set_enabled, False), 200),
        ):
            await gateway.run(editing.change_rules(gateway.database.router, edit, 30.0))
            with trio.fail_after(60):
                while (await handler(request("admin:right:é"))).status != status:
                    pass


@pytest.mark.parametrize("enabled", [False, True])
async def test_handler_takes_a_certificate_or_a_password(db, enabled):
    async def status(credentials, login=""):
        sent = request(login) if login else Request("/", {}, {})
        return (await handler(replace(sent, credentials=lambda: credentials))).status

    with gateway_of(db) as gateway:
        for edit in (partial(editing.set_enabled, enabled), partial(editing.set_revoked, "a" * 32, True)):
            await gateway.run(editing.change_rules(gateway.database.router, edit, 30.0))
        handler, anonymous = require_login(Logins(gateway), echo_user), Credentials(refusal="no certificate")
        assert [await status(anonymous, each) for each in ("", "admin:right:é", "reader:right:é")] == [401, 200, 403]
        assert [await status(Credentials("admin", each * 32)) for each in "ab"] == [401, 200]
        assert await status(Credentials("reader", "b" * 32)) == (403 if enabled else 200)


@pytest.mark.parametrize("name", ["admin", "unknown"])
async def test_parallel_guesses_are_throttled(db, monkeypatch, name):
    monkeypatch.setattr(logins_module.trio, "current_time", lambda: 0.0)
    statuses = []

    async def guess(handler):
        statuses.append((await handler(request(f"{name}:wrong"))).status)

    with gateway_of(db) as gateway:
        handler = require_login(Logins(gateway), echo_user)
        async with trio.open_nursery() as nursery:
            for _ in range(FREE_FAILURES_PER_NAME + 3):
                nursery.start_soon(guess, handler)
        assert statuses == [401] * FREE_FAILURES_PER_NAME + [429] * 3
        assert (await handler(request("admin:right:é", "192.0.2.2"))).status == 200


async def test_failures_of_other_names_do_not_delay_a_user_who_knows_the_password(db, monkeypatch):
    monkeypatch.setattr(logins_module.trio, "current_time", lambda: 0.0)
    with gateway_of(db) as gateway:
        logins = Logins(gateway)
        handler = require_login(logins, echo_user)
        for number in range(600):
            logins.record_failure(f"stale{number % 6}", "192.0.2.1")
        assert (await handler(request("stale0:x"))).status == 429
        assert (await handler(request("admin:right:é"))).status == 200
        for number in range(logins_module.FREE_NAMES_PER_HOST):
            logins.record_failure(f"other{number}", "192.0.2.1")
        assert (await handler(request("another:x"))).status == 429
        assert (await handler(request("admin:right:é"))).status == 200


def test_delay_doubles_and_is_forgotten():
    throttle, delays = Throttle(2), []
    for now in (0, 0, 1, 3, 1000):
        throttle.record_failure("key", now)
        delays.append(throttle.blocked_seconds("key", now))
    assert delays == [0, 1, 2, 4, 0]


async def test_session_has_only_the_rights_of_its_user(db):
    with gateway_of(db) as gateway:
        session = UserSession(gateway, "app_writer")
        await session.run(session.database.put(b"app/k", b"v"))
        with pytest.raises(argosy.PermissionDenied, match="app_writer"):
            await session.run(session.database.put(b"secret", b"v"))
        await session.aclose()
