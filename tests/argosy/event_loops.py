"""Decorators that run one async test under several event loops, embedded and remote.

The decorators make a test synchronous, because pytest-trio would otherwise claim it. A test that takes `db` gets an
open `AsyncDatabase` from the fixture `opener`.
"""

import inspect

import anyio
import pytest

import argosy
from argosy.node.base.coroutine import Sleep

BACKENDS = {"asyncio": ("asyncio", {}), "uvloop": ("asyncio", {"use_uvloop": True}), "trio": ("trio", {})}


def run_under(library, main):
    backend, options = BACKENDS[library]
    return anyio.run(main, backend=backend, backend_options=options)


def on_given_loop(test):
    """Run an async test under the loop that its `library` parameter names."""
    names = list(inspect.signature(test).parameters)

    def run(library, **fixtures):
        async def main():
            if "db" not in names:
                return await test(**fixtures)
            async with fixtures.pop("opener")() as db:
                return await test(db=db, **fixtures)

        run_under(library, main)

    fixtures = ["library", *("opener" if name == "db" else name for name in names)]
    run.__signature__ = inspect.Signature(
        [inspect.Parameter(name, inspect.Parameter.KEYWORD_ONLY) for name in fixtures]
    )
    return run


def on_each_loop(test):
    """Run an async test under asyncio and under trio."""
    return pytest.mark.parametrize("library", ["asyncio", "trio"])(on_given_loop(test))


def on_asyncio(test):
    """Run an async test under asyncio only."""
    return pytest.mark.parametrize("library", ["asyncio"])(on_given_loop(test))


async def start_sleeping_call(group, db, reason):
    """Return once a task of `group` waits in a call. That call must fail with a `NodeError` that matches `reason`."""

    def sleep_an_hour():
        started.set()
        yield Sleep(3600.0)

    async def wait():
        with pytest.raises(argosy.NodeError, match=reason):
            await db._runner.run(sleep_an_hour())

    started = anyio.Event()
    group.start_soon(wait)
    await started.wait()
