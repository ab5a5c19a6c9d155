"""Tests of the trio driver: one task runs the event loop, and requests need no tasks of their own."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from argosy.node.drivers import trio as trio_driver
from argosy.node.drivers.trio import TrioDriver
from argosy.node.protocol.events import FrameKind, LogSynced
from tests.node.support.fake_node import DURABLE, PLAIN, STOP, FakeNode, request_frame
from tests.node.support.loopback import LoopbackNetwork, client_hello


@pytest.fixture
def node() -> Iterator[FakeNode]:
    node = FakeNode()
    yield node
    node.close()


async def wait_for_reply(node: FakeNode, request_id: int) -> bytes:
    with trio.fail_after(60):
        while request_id not in node.replies:
            await trio.lowlevel.checkpoint()
    return node.replies[request_id]


async def test_driver_task_answers_requests(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(driver.run)
        await trio.testing.wait_all_tasks_blocked()
        node.event_loop.notify(request_frame(1, PLAIN))
        node.event_loop.notify(request_frame(2, DURABLE))
        assert await wait_for_reply(node, 1) == PLAIN
        assert await wait_for_reply(node, 2) == DURABLE
        nursery.cancel_scope.cancel()
    assert node.event_loop.stop_reason is None


async def test_step_answers_within_calling_task(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(driver.run)
        await trio.testing.wait_all_tasks_blocked()
        node.submit(1, PLAIN)
        driver.step()
        assert node.replies == {1: PLAIN}, "the reply needs no task switch"
        nursery.cancel_scope.cancel()


async def test_earlier_deadline_wakes_driver_task(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(driver.run)
        await trio.testing.wait_all_tasks_blocked()
        node.submit(1, PLAIN)
        node.store.wake_at = node.event_loop.clock.now() + 0.01
        driver.step()
        with trio.fail_after(60):
            while node.store.wake_at < float("inf"):
                await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()


@pytest.mark.long
async def test_slow_disk_is_left_to_log_store_thread(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """One write takes 2 s, which is the disk's share of 8 s. The initial credit covers 1 s of those."""
    now, inline_write_times = [100.0], []

    def slow_write() -> LogSynced:
        inline_write_times.append(now[0])
        now[0] += 2.0
        return LogSynced(node.log_store.staged_sequence)

    monkeypatch.setattr(node.log_store, "write_staged", slow_write)
    node.event_loop.clock = SimpleNamespace(now=lambda: now[0])
    async with trio.open_nursery() as nursery:
        nursery.start_soon(TrioDriver(node.event_loop, exclusive=True).run)
        for request_id in range(1, 100):
            node.event_loop.notify(request_frame(request_id, DURABLE))
            await wait_for_reply(node, request_id)
            now[0] += 0.25
        nursery.cancel_scope.cancel()
    assert inline_write_times[0] == 100.0 and 107.0 <= inline_write_times[1] <= 108.0, inline_write_times
    assert len(inline_write_times) == 2, "the second slow write ends inline writes for much longer"


@pytest.mark.parametrize(("sync_seconds", "stays_inline"), [(0.0006, True), (0.003, False)])
def test_only_quick_syncs_stay_inline_when_they_take_most_of_the_time(node, monkeypatch, sync_seconds, stays_inline):
    now = [100.0]

    def write() -> None:
        now[0] += sync_seconds

    monkeypatch.setattr(node.log_store, "write_staged", write)
    node.event_loop.clock = SimpleNamespace(now=lambda: now[0])
    driver = TrioDriver(node.event_loop, exclusive=True)
    choices = []
    for _ in range(200):
        for _ in range(10):
            node.event_loop._write_staged()
        choices.append(driver._may_write_inline(elapsed=12 * sync_seconds))
    assert all(choices) == stays_inline


async def test_busy_store_does_not_starve_other_tasks(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(trio_driver, "TIME_SLICE_SECONDS", 0.0)
    monkeypatch.setattr(type(node.store), "wake_at", property(lambda _: 0.0, lambda _, __: None), raising=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(TrioDriver(node.event_loop).run)
        for _ in range(20):
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    assert len(node.store.steps) > 10


async def test_driver_task_ends_when_node_stops(node: FakeNode) -> None:
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(TrioDriver(node.event_loop).run)
            await trio.testing.wait_all_tasks_blocked()
            node.event_loop.notify(request_frame(1, STOP))
    assert node.event_loop.stop_reason == "told to stop"


async def test_step_that_stops_node_ends_driver_task(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(driver.run)
            await trio.testing.wait_all_tasks_blocked()
            node.submit(1, STOP)
            driver.step()


@pytest.mark.parametrize("exclusive", [False, True])
async def test_socket_clients_are_served_while_other_tasks_run(node: FakeNode, exclusive: bool) -> None:
    network = LoopbackNetwork()
    clients = [network.add_endpoint(client_hello()) for _ in range(3)]
    address = node.transport.listen("127.0.0.1:0")
    conn_ids = [client.transport.dial(1, address, network.now) for client in clients]
    async with trio.open_nursery() as nursery:
        nursery.start_soon(TrioDriver(node.event_loop, exclusive).run)
        with trio.fail_after(60):
            while not all(client.connections() for client in clients):
                network.poll()
                await trio.lowlevel.checkpoint()
            for client, conn_id in zip(clients, conn_ids, strict=True):
                client.transport.send(conn_id, FrameKind.REQUESTS, ((1, 0, 0, PLAIN), (2, 0, 0, DURABLE)))
            while not all(len(client.payloads(FrameKind.REPLIES)) == 2 for client in clients):
                network.poll()
                await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    network.close()
