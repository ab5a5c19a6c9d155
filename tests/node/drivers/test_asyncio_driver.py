"""Tests of the asyncio driver, on the standard loop and on uvloop."""

import asyncio
from collections.abc import Callable, Iterator
from math import inf

import anyio.lowlevel
import pytest

from argosy.node.drivers.asyncio import AsyncioDriver
from tests.argosy.event_loops import on_given_loop
from tests.node.support.fake_node import BREAK, DURABLE, PLAIN, STOP, FakeNode, request_frame

pytestmark = pytest.mark.parametrize("library", ["asyncio", "uvloop"])


@pytest.fixture
def node() -> Iterator[FakeNode]:
    node = FakeNode()
    yield node
    node.close()


async def until(condition: Callable[[], object]) -> None:
    async with asyncio.timeout(60):
        while not condition():
            await anyio.lowlevel.checkpoint()


@on_given_loop
async def test_events_from_other_threads_wake_the_driver(node: FakeNode) -> None:
    driver = AsyncioDriver(node.event_loop, pytest.fail)
    node.event_loop.notify(request_frame(1, DURABLE))
    await until(lambda: node.replies == {1: DURABLE})
    driver.stop()


@on_given_loop
async def test_earlier_deadline_replaces_the_timer(node: FakeNode) -> None:
    node.store.wake_at = node.event_loop.clock.now() + 3600.0
    driver = AsyncioDriver(node.event_loop, pytest.fail)
    node.store.wake_at = node.event_loop.clock.now() + 0.01
    driver.flush()
    await until(lambda: node.store.wake_at == inf)
    driver.stop()


@on_given_loop
async def test_busy_store_does_not_starve_tasks(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(type(node.store), "wake_at", property(lambda _: 0.0, lambda _, __: None), raising=False)
    driver = AsyncioDriver(node.event_loop, pytest.fail)
    for _ in range(3):
        node.store.steps.clear()
        await until(lambda: node.store.steps)
    driver.stop()


@on_given_loop
async def test_stopped_driver_skips_a_scheduled_flush(node: FakeNode) -> None:
    driver = AsyncioDriver(node.event_loop, pytest.fail)
    node.submit(1, PLAIN)
    driver.flush()
    driver.stop()
    await anyio.lowlevel.checkpoint()
    assert not node.store.steps


@pytest.mark.parametrize(("body", "cause"), [(STOP, type(None)), (BREAK, ZeroDivisionError)])
@on_given_loop
async def test_stop_of_the_node_is_reported_once(node: FakeNode, body: bytes, cause: type) -> None:
    causes: list[BaseException | None] = []
    AsyncioDriver(node.event_loop, causes.append)
    node.event_loop.notify(request_frame(1, body))
    await until(lambda: causes)
    assert [type(each) for each in causes] == [cause]
    assert not asyncio.get_running_loop().remove_reader(node.transport.fileno())
