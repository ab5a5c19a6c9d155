"""`argosy start --join` waits for its cluster, logs the reason, and stops on a signal."""

import json
import signal
import sys
from itertools import takewhile

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.launcher import ARGOSY
from argosy.bench.harness.processes import free_ports
from argosy.ranges.placement.protocol.admin import ListNodes
from argosy.runtime import remote


@pytest.fixture
def start(launcher, tmp_path):
    def start(address, *options):
        data = tmp_path / address.rpartition(":")[2]
        return launcher.launch(data.name, *ARGOSY, "start", "--data", data, "--listen", address, "--log-json", *options)

    return start


def addresses(count):
    return [f"127.0.0.1:{port}" for port in free_ports(count)]


def events_of(process):
    return [json.loads(line)["event"] for line in process.output().splitlines()]


def members(address):
    with remote.admin_client(address) as admin:
        return sorted(node.address for node in admin(ListNodes()).nodes)


def test_nodes_that_start_together_form_one_cluster(start):
    one, two, three = all_addresses = addresses(3)
    for process in [start(three, "--join", one), start(two, "--join", one), start(one)]:
        process.expect_events("serving")
    assert wait_for("the list of nodes", lambda: members(",".join(all_addresses))) == sorted(all_addresses)


@pytest.mark.long
def test_node_joins_through_a_node_that_is_still_joining(start):
    one, two, three = all_addresses = addresses(3)
    last = start(three, "--join", two)
    last.expect(f"waiting to join the cluster: no node answers at {two}: Connection refused")
    start(two, "--join", one)
    last.expect("does not belong to a cluster yet")
    start(one)
    last.expect_events("serving")
    events = list(takewhile(lambda event: event != "serving", events_of(last)))
    assert len(set(events)) == len(events), "each reason is logged once"
    assert wait_for("the list of nodes", lambda: members(three)) == sorted(all_addresses)


@pytest.mark.long
@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 0), (signal.SIGINT, 130)])
def test_signal_ends_wait_and_node_can_join_later(start, number, status):
    one, two = addresses(2)
    waiting = start(two, "--join", one)
    waiting.expect("waiting to join")
    earlier = events_of(waiting)
    assert waiting.stop(number) == status
    assert events_of(waiting) == [*earlier, "stopped"]
    start(one)
    start(two, "--join", one).expect_events("serving")


@pytest.mark.sampled(every=3)
@pytest.mark.parametrize(
    "entry", ["with opening: pass", "trio.run(opening.__aenter__)", "asyncio.run(opening.__aenter__())"]
)
def test_ctrl_c_interrupts_join_in_embedded_node(launcher, tmp_path, entry):
    opening = f"argosy.open({str(tmp_path)!r}, listen='127.0.0.1:0', join={addresses(1)[0]!r}, join_seconds=3600)"
    program = launcher.launch(
        "program", sys.executable, "-c", f"import argosy, asyncio, trio\nopening = {opening}\n{entry}"
    )
    program.expect("^waiting to join the cluster: ")
    program.stop(signal.SIGINT)
    assert program.output().splitlines()[-1] == "KeyboardInterrupt"
