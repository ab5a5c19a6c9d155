"""`argosy start --join` waits for its cluster, logs the reason, and stops on a signal."""

import json
import signal
import subprocess
import sys

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from argosy.ranges.placement.protocol.admin import ListNodes
from argosy.runtime import remote

SECONDS = 60.0


@pytest.fixture
def spawn():
    processes = []

    def spawn(*arguments):
        processes.append(subprocess.Popen([sys.executable, *map(str, arguments)], stderr=subprocess.PIPE, text=True))
        return processes[-1]

    yield spawn
    for process in processes:
        process.kill()
        process.communicate()


@pytest.fixture
def start(spawn, tmp_path):
    def start(address, *options):
        data = tmp_path / address.rpartition(":")[2]
        return spawn("-m", "argosy", "start", "--data", data, "--listen", address, "--log-json", *options)

    return start


def addresses(count):
    return [f"127.0.0.1:{port}" for port in free_ports(count)]


def read_until(process, text):
    """Return the log events up to the first one that contains `text`."""
    events = []
    for line in process.stderr:
        events.append(json.loads(line)["event"])
        if text in events[-1]:
            return events
    raise AssertionError(f"the node ended without logging {text!r}: {events}")


def members(address):
    with remote.admin_client(address) as admin:
        return sorted(node.address for node in admin(ListNodes()).nodes)


def test_nodes_that_start_together_form_one_cluster(start):
    one, two, three = all_addresses = addresses(3)
    for process in [start(three, "--join", one), start(two, "--join", one), start(one)]:
        read_until(process, "serving")
    assert wait_for("the list of nodes", lambda: members(",".join(all_addresses))) == sorted(all_addresses)


def test_node_joins_through_a_node_that_is_still_joining(start):
    one, two, three = all_addresses = addresses(3)
    last = start(three, "--join", two)
    events = read_until(last, f"waiting to join the cluster: no node answers at {two}: Connection refused")
    start(two, "--join", one)
    events += read_until(last, "does not belong to a cluster yet")
    start(one)
    events += read_until(last, "serving")
    assert len(set(events)) == len(events), "each reason is logged once"
    assert wait_for("the list of nodes", lambda: members(three)) == sorted(all_addresses)


@pytest.mark.parametrize(("number", "status"), [(signal.SIGTERM, 0), (signal.SIGINT, 130)])
def test_signal_ends_wait_and_node_can_join_later(start, number, status):
    one, two = addresses(2)
    waiting = start(two, "--join", one)
    read_until(waiting, "waiting to join")
    waiting.send_signal(number)
    assert waiting.wait(SECONDS) == status
    assert [json.loads(line)["event"] for line in waiting.stderr] == ["stopped"]
    start(one)
    read_until(start(two, "--join", one), "serving")


@pytest.mark.parametrize(
    "entry", ["with opening: pass", "trio.run(opening.__aenter__)", "asyncio.run(opening.__aenter__())"]
)
def test_ctrl_c_interrupts_join_in_embedded_node(spawn, tmp_path, entry):
    opening = f"argosy.open({str(tmp_path)!r}, listen='127.0.0.1:0', join={addresses(1)[0]!r}, join_seconds=3600)"
    program = spawn("-c", f"import argosy, asyncio, trio\nopening = {opening}\n{entry}")
    assert program.stderr.readline().startswith("waiting to join the cluster: ")
    program.send_signal(signal.SIGINT)
    program.wait(SECONDS)
    assert program.stderr.read().splitlines()[-1] == "KeyboardInterrupt"
