"""The trio driver: one task turns the engine; callers in other tasks are answered without tasks of their own."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest
import trio
import trio.testing

from argosy.node.drivers import trio as driver_module
from argosy.node.drivers.trio import TrioDriver
from argosy.node.protocol.events import FrameKind, LogSynced
from tests.node.support.fake_node import DURABLE, PLAIN, STOP, FakeNode, request_frame
from tests.node.support.loopback import LoopbackNetwork, client_hello


@pytest.fixture
def node() -> Iterator[FakeNode]:
    made = FakeNode()
    yield made
    made.close()


async def replied(node: FakeNode, copy: int) -> bytes:
    with trio.fail_after(60):
        while copy not in node.replies:
            await trio.lowlevel.checkpoint()
    return node.replies[copy]


async def test_requests_are_answered_while_others_wait(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(driver.run)
        await trio.testing.wait_all_tasks_blocked()
        node.event_loop.notify(request_frame(1, PLAIN))
        node.event_loop.notify(request_frame(2, DURABLE))
        assert await replied(node, 1) == PLAIN
        assert await replied(node, 2) == DURABLE
        nursery.cancel_scope.cancel()
    assert node.event_loop.stop_reason is None


async def test_a_step_answers_within_the_calling_task(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(driver.run)
        await trio.testing.wait_all_tasks_blocked()
        node.submit(1, PLAIN)
        driver.step()
        assert node.replies == {1: PLAIN}, "no task was changed"
        nursery.cancel_scope.cancel()


async def test_an_earlier_deadline_wakes_the_waiting_task(node: FakeNode) -> None:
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


async def test_a_slow_disk_is_left_to_the_journals_thread(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """It took 2 s for a record, which is a quarter of 8 s; and there was credit for 1 s of them."""
    now, waited = [100.0], []

    def write_kept() -> LogSynced:
        waited.append(now[0])
        now[0] += 2.0
        return LogSynced(node.log_store.staged_sequence)

    monkeypatch.setattr(node.log_store, "write_staged", write_kept)
    node.event_loop.clock = SimpleNamespace(now=lambda: now[0])
    async with trio.open_nursery() as nursery:
        nursery.start_soon(TrioDriver(node.event_loop, exclusive=True).run)
        for copy in range(1, 40):
            node.event_loop.notify(request_frame(copy, DURABLE))
            await replied(node, copy)
            now[0] += 0.25
        nursery.cancel_scope.cancel()
    assert waited[0] == 100.0 and 107.0 <= waited[1] <= 108.0, waited


async def test_a_due_host_does_not_starve_other_tasks(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(driver_module, "TIME_SLICE_SECONDS", 0.0)
    monkeypatch.setattr(type(node.store), "wake_at", property(lambda _: 0.0, lambda _, __: None), raising=False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(TrioDriver(node.event_loop).run)
        for _ in range(20):
            await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    assert len(node.store.steps) > 10


async def test_it_ends_when_the_node_stops(node: FakeNode) -> None:
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(TrioDriver(node.event_loop).run)
            await trio.testing.wait_all_tasks_blocked()
            node.event_loop.notify(request_frame(1, STOP))
    assert node.event_loop.stop_reason == "told to stop"


async def test_a_step_that_stops_the_node_ends_the_task(node: FakeNode) -> None:
    driver = TrioDriver(node.event_loop)
    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(driver.run)
            await trio.testing.wait_all_tasks_blocked()
            node.submit(1, STOP)
            driver.step()


@pytest.mark.parametrize("alone", [False, True])
async def test_clients_are_served_over_sockets_and_other_tasks_have_their_turns(node: FakeNode, alone: bool) -> None:
    wired = LoopbackNetwork()
    clients = [wired.add_endpoint(client_hello()) for _ in range(3)]
    address = node.transport.listen("127.0.0.1:0")
    links = [client.transport.dial(1, address, wired.now) for client in clients]
    async with trio.open_nursery() as nursery:
        nursery.start_soon(TrioDriver(node.event_loop, alone).run)
        with trio.fail_after(60):
            while not all(client.connections() for client in clients):
                wired.poll()
                await trio.lowlevel.checkpoint()
            for client, link in zip(clients, links, strict=True):
                client.transport.send(link, FrameKind.REQUESTS, ((1, 0, 0, PLAIN), (2, 0, 0, DURABLE)))
            while not all(len(client.payloads(FrameKind.REPLIES)) == 2 for client in clients):
                wired.poll()
                await trio.lowlevel.checkpoint()
        nursery.cancel_scope.cancel()
    wired.close()
