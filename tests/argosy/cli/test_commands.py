"""Tests of the command line: help, usage errors, unreachable clusters, and commands against a single node."""

import json
import resource
import subprocess
import sys
from contextlib import suppress
from itertools import zip_longest

import pytest
from click.testing import CliRunner
from rich.console import Console

import argosy
from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.cli.support import admin_client, output
from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.errors import AddressError
from argosy.node.base.terminal import escape_control_chars, format_size
from argosy.node.protocol.messages import Done, Refused
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.ranges.base.keys import format_key, format_range_key
from argosy.ranges.placement.protocol.admin import (
    ClusterStatusResponse,
    GetClusterStatus,
    ListNodes,
    ListNodesResponse,
    NodeStatus,
)
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.runtime.remote import ClusterConnection


def run(*arguments: str):
    return CliRunner().invoke(main, arguments)


@pytest.mark.parametrize("command", sorted(main.commands.keys() - {"bench"}))
def test_every_command_has_help(command):
    result = run(command, "--help")
    assert result.exit_code == 0
    assert len(result.output.splitlines()) > 3


def test_help_lists_every_command_once_and_the_everyday_ones_first():
    listing = run("--help").output.partition("Everyday commands:")[2]
    names = [line.split()[0] for line in listing.splitlines() if line.startswith("  ")]
    assert (names[:3], sorted(names)) == (["dev", "sql", "get"], sorted(main.commands))


@pytest.mark.parametrize("package", ["argosy", "argosy.cli"])
def test_python_m_runs_the_command_line(package):
    usage = subprocess.run([sys.executable, "-m", package, "--help"], capture_output=True, text=True, check=True).stdout
    assert usage.startswith("Usage: argosy [OPTIONS] COMMAND")


def test_start_raises_the_open_file_limit_to_the_maximum():
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (before[1] // 2, before[1]))
    try:
        assert run("start", "--data", "/dev/null/none", "--listen", "127.0.0.1:0").exit_code == 1
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (before[1], before[1])
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


@pytest.mark.parametrize("label", ["host", "host=", "=a", "host=\udcff"])
def test_malformed_label_is_a_usage_error(label, tmp_path):
    result = run("start", "--data", str(tmp_path / "data"), "--label", label)
    assert result.exit_code == 2
    assert "is not a valid label; use NAME=VALUE" in result.output


def test_unknown_command_is_a_usage_error():
    assert run("sing").exit_code == 2


@pytest.mark.parametrize(
    ("command", "message"),
    [
        (("rules", "--split-bytes", "64"), "64 bytes is too small; use at least 65536, or 0 to disable"),
        (("rules", "--merge-bytes", str(1 << 70)), "not in the range"),
        (("drain", str(1 << 64)), "not in the range"),
        (("move", "1", str(1 << 64)), "not in the range"),
        (("rules", "--dead-seconds", "1e30"), "not in the range"),
        (("rules", "--dead-seconds", "inf"), "not in the range"),
        (("rules", "--dead-seconds", "nan"), "nan is not a number"),
        (("split", "x" * 4097), "longer than the limit of 4096 bytes"),
        (("merge", "0x1"), "not valid hexadecimal"),
        (("split", "\udcff"), "is not valid UTF-8; write its bytes in hexadecimal after 0x"),
    ],
)
def test_invalid_argument_is_rejected_before_connecting(command, message):
    result = run(*command, "--connect", f"127.0.0.1:{free_ports(1)[0]}")
    assert result.exit_code == 2
    assert message in result.output


@pytest.mark.parametrize(
    "command",
    [
        ("status",),
        ("nodes",),
        ("ranges",),
        ("rules",),
        ("split", "k"),
        ("merge", "k"),
        ("move", "1", "2"),
        ("drain", "1"),
        ("decommission", "1"),
        ("undrain", "1"),
        ("recommission", "1"),
    ],
)
def test_unreachable_cluster_is_a_one_line_error(command):
    result = run(*command, "--connect", f"127.0.0.1:{free_ports(1)[0]}")
    assert result.exit_code == 1
    assert result.output.startswith("Error: ")
    assert len(result.output.splitlines()) == 1


@pytest.mark.parametrize("listen", ["0.0.0.0:4480", "10.0.0.1:4480"])
def test_non_loopback_address_requires_tls_or_insecure(tmp_path, listen):
    result = run("start", "--data", str(tmp_path / "n"), "--listen", listen)
    assert result.exit_code == 1
    assert "--tls-dir" in result.output
    assert "--insecure" in result.output
    assert not (tmp_path / "n").exists()


@pytest.mark.parametrize("listen", ["nowhere", "127.0.0.1:", "127.0.0.1:99999", ":::4480"])
def test_start_rejects_an_invalid_listen_address(tmp_path, listen):
    result = run("start", "--data", str(tmp_path / "n"), "--listen", listen)
    assert result.exit_code == 1
    assert listen in result.output
    assert not (tmp_path / "n").exists()


def test_start_warns_of_an_expired_certificate_and_continues(tmp_path):
    create_ca(tmp_path / "authority")
    create_certificate(tmp_path / "authority", tmp_path / "tls", days=0)
    address = f"127.0.0.1:{free_ports(1)[0]}"
    arguments = ("--data", str(tmp_path / "n"), "--listen", address, "--tls-dir", str(tmp_path / "tls"))
    result = run("start", *arguments, "--join", address)
    assert "node.crt has expired: renew it" in result.output
    assert result.output.splitlines()[-1].startswith(
        f"Error: cannot join through {address}, which is this node's own address"
    )


def test_node_cannot_join_itself(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    result = run("start", "--data", str(tmp_path / "n"), "--listen", address, "--join", address)
    assert (result.exit_code, result.output) == (
        1,
        f"Error: cannot join through {address}, which is this node's own address; set --join to a node that "
        "is already in the cluster\n",
    )


def test_control_characters_in_keys_are_escaped():
    assert escape_control_chars("a\x1b[31mb\x07") == "a\\x1b[31mb\\x07"
    assert format_key(b"\xff\x00") == "0xff00"
    assert format_range_key(b"\x10") == "·"
    assert format_range_key(b"\x10FR/\x1b") == "FR/\\x1b"
    assert format_range_key(b"\x01") == "system:"


def test_sizes_are_formatted_with_binary_units():
    assert [format_size(size) for size in (0, 1023, 1024, 5 << 20, 1 << 50)] == [
        "0 B", "1023 B", "1.0 KiB", "5.0 MiB", "1024.0 TiB",
    ]  # fmt: skip


def test_print_json_writes_valid_json(capsys):
    output.print_json({"key": "ä\n"})
    assert json.loads(capsys.readouterr().out) == {"key": "ä\n"}


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("node") / "data", listen="127.0.0.1:0") as db:
        db["a\x1b[31m"] = b"1"
        yield healthy_address(db)


def healthy_address(db):
    """Return the address of a new node, once it has reported its leaders."""
    address = db._runner.loop.transport._listener.address
    wait_for("a healthy status", lambda: run("status", "--connect", address).exit_code == 0)
    return address


def run_json(address, *command):
    result = run(*command, "--connect", address, "--json")
    assert result.exit_code == 0, result.output
    return json.loads(result.output)


def test_status_of_a_healthy_single_node(address):
    result = run("status", "--connect", address)
    assert result.exit_code == 0
    assert result.output.splitlines() == [
        "healthy: 1 node, 1 range",
        "tolerates 0 more node failures before a range becomes unavailable",
        "survives no further failure; to survive the loss of a node, add nodes on separate machines: there is 1, and 3 "
        "are needed",
        "control plane: placement driver on node 1, led by node 1; 0 more members can fail",
        "data plane: 1 range with 1 replica on 1 node; node 1 leads 1 range",
    ]
    assert run_json(address, "status")["healthy"] is True


def test_status_shows_a_non_default_retention_period(address, tmp_path):
    assert run_json(address, "status")["kept_seconds"] == 3_600
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", retention_seconds=90) as db:
        text = run("status", "--connect", healthy_address(db)).output
    assert text.splitlines()[-1] == "retention period: snapshots can read at least 90 s into the past at every replica"


def answer_with(monkeypatch, status, counts=(), roles=()):
    """Fake a placement driver whose nodes have these replicas and leaders."""
    nodes = tuple(
        NodeStatus(node, f"n{node}:1", (), 1, "up", 0, False, *count, "", pd_role=role)
        for node, (count, role) in enumerate(zip_longest(counts, roles), 1)
    )
    replies = {GetClusterStatus: status, ListNodes: ListNodesResponse(nodes)}
    monkeypatch.setattr(AdminSession, "request", lambda session, message: replies[type(message)])


@pytest.mark.parametrize(
    ("last_count", "roles"),
    [((0, 0), ("follower", "leader", "follower", "")), ((1, 0), ("follower", "leader", "follower", "learner"))],
)
def test_nodes_counts_the_planes_apart_and_json_keeps_the_totals(monkeypatch, last_count, roles):
    status = ClusterStatusResponse(True, 1, 4, 1, (), (), (), (), 0, 0, 0, 0, (), (), 3_600.0, ClusterSettings())
    counts = [(2, 1), (2, 1), (2, 0), last_count]
    answer_with(monkeypatch, status.replace(pd_members=(1, 2, 3), pd_leader=2), counts, roles)
    *table, _, control, data = run("nodes").output.splitlines()
    assert [row.replace("│", " ").split() for row in table[-4:]] == [
        ["1", "follower", "1", "1"],
        ["2", "leader", "1", "0"],
        ["3", "follower", "1", "0"],
        ["4", roles[-1] or "-", "0", "0"],
    ]
    assert "on nodes 1, 2, 3, led by node 2" in control
    assert data == "data plane: 1 range with 3 replicas on 3 nodes; node 1 leads 1 range"
    nodes = run_json("nowhere:1", "nodes")
    assert [(each["replicas"], each["leaders"]) for each in nodes] == counts
    assert [nodes[1][key] for key in ("placement_driver_role", "range_replicas", "range_leaders")] == ["leader", 1, 0]


def test_many_range_leaders_are_summarized(monkeypatch):
    status = ClusterStatusResponse(True, 1, 10, 55, (), (), (), (), 0, 0, 0, 0, (), (), 3_600.0, ClusterSettings())
    answer_with(monkeypatch, status, [(20, leaders) for leaders in range(1, 11)])
    assert run("nodes").output.endswith("200 replicas on 10 nodes; 10 nodes lead 1 to 10 ranges each\n")


def test_status_lists_splits_and_merges_in_progress(monkeypatch):
    splitting = ((2, False), (3, True), (4, False))
    status = ClusterStatusResponse(
        True, 1, 3, 9, (), (), (), (), 0, 0, 0, 5, splitting, ((7, 5),), 3_600.0, ClusterSettings()
    )
    monkeypatch.setattr("argosy.cli.status.fetch_holds", lambda session, status: None)
    answer_with(monkeypatch, status)
    assert run("status").output.splitlines()[4:] == [
        "changes in progress in 5 Raft groups",
        "being split: ranges 2, 4",
        "being split by load, if a key divides the requests: range 3",
        "range 5 is merging into range 7, and is frozen until the merge completes or is aborted",
    ]
    document = run_json("nowhere:1", "status")
    assert (document["splitting"][1], document["merging"]) == ({"range": 3, "by_load": True}, [{"range": 5, "into": 7}])


def test_unhealthy_status_lists_problems_and_remedies(monkeypatch):
    status = ClusterStatusResponse(
        False, 0, 3, 1, (2, 3), (1,), ((3, 1),), (), 0, 2, 1, 0, (), (), 3_600.0, ClusterSettings()
    )
    roles = "leader", "follower", "follower"
    answer_with(monkeypatch, status.replace(pd_members=(1, 2, 3), pd_leader=1), [(2, 1), (2, 0), (2, 0)], roles)
    result = run("status")
    assert (result.exit_code, result.output.splitlines()) == (
        1,
        [
            "NOT HEALTHY: 3 nodes, 1 range",
            "tolerates 0 more node failures before a range becomes unavailable",
            "control plane: placement driver on nodes 1, 2, 3, led by node 1; 0 more members can fail",
            "data plane: 1 range with 3 replicas on 3 nodes; no leader is known",
            "silent nodes: 2, 3; start them, or remove them with `argosy decommission`",
            "draining nodes: 1; stopping one still counts as a node failure",
            "node 3 is being decommissioned: 1 replica left",
            "no live majority: 2 of 2 Raft groups (the ranges and the placement driver); if the nodes are "
            "lost, see `argosy recover`",
            "1 range without a known leader",
        ],
    )


@pytest.mark.parametrize(("unreported", "exit_code"), [(2, 0), (100, 1)])
def test_status_waits_briefly_for_the_leader_of_a_new_range(monkeypatch, unreported, exit_code):
    healthy = ClusterStatusResponse(True, 1, 3, 2, (), (), (), (), 0, 0, 0, 0, (), (), 3_600.0, ClusterSettings())
    replies = iter([healthy.replace(healthy=False, leaderless=1)] * unreported)
    monkeypatch.setattr("argosy.cli.status.fetch_holds", lambda session, status: None)
    nodes = ListNodesResponse(())
    monkeypatch.setattr(
        AdminSession, "request", lambda _, asked: nodes if asked == ListNodes() else next(replies, healthy)
    )
    monkeypatch.setattr("argosy.cli.status.NODE_HEARTBEAT_SECONDS", 0.0)
    assert run("status").exit_code == exit_code


def test_narrow_table_wraps_cells_without_truncating(capsys):
    console = Console(width=30)
    console.print(output.make_table("", ("node", "address", "state"), [(1, "192.168.100.1:24480", "decommissioned")]))
    cells = [line.split("│") for line in capsys.readouterr().out.splitlines() if "│" in line]
    assert ["".join(row[column].strip() for row in cells) for column in (2, 3)] == [
        "192.168.100.1:24480",
        "decommissioned",
    ]


def test_nodes_lists_the_node_address(address):
    assert [row["address"] for row in run_json(address, "nodes")] == [address]
    assert address in run("nodes", "--connect", address).output


def test_full_output_device_is_a_one_line_error(address):
    with open("/dev/full", "wb") as full:
        command = [sys.executable, "-m", "argosy.cli", "nodes", "--connect", address]
        result = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, check=False)
    expected = "Error: write failed because there is not enough disk space: No space left on device\n"
    assert (result.returncode, result.stderr) == (1, expected)


@pytest.mark.sampled(every=2)
@pytest.mark.parametrize("words", ["nodes --connect", "sql -c 'SELECT 1' --connect"])
def test_closed_stdin_and_stdout_are_not_an_error(address, words):
    command = f"exec {sys.executable} -m argosy.cli {words} {address} <&- >&-"
    result = subprocess.run(["sh", "-c", command], stderr=subprocess.PIPE, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.long
def test_node_serves_with_stderr_closed(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    command = f"exec {sys.executable} -m argosy.cli start --data {tmp_path / 'data'} --listen {address} 2>&-"
    served = False
    with subprocess.Popen(["sh", "-c", command]) as node:
        while node.poll() is None and not served:
            with suppress(AddressError), argosy.connect(address) as db:
                served = db.get("a") is None
        node.terminate()
    assert (served, node.returncode) == (True, 0)


def test_rules_shows_settings_and_each_option_changes_one(address):
    before = run_json(address, "rules")
    assert before == run_json(address, "status")["rules"] | {"postgres_defaults": False}
    assert (before["split_load"], before["split_bytes"]) == (0, 64 << 20)
    table = run("rules", "--connect", address).output
    assert "64.0 MiB" in table
    assert " off " in table
    after = run_json(address, "rules", "--split-load", "2500", "--dead-seconds", "90")
    assert after == {**before, "split_load": 2500, "dead_milliseconds": 90_000} == run_json(address, "rules")
    assert "2500 requests/s" in run("rules", "--connect", address).output
    refused = run("rules", "--replicas", "4", "--connect", address)
    assert refused.exit_code == 1
    assert refused.output == "Error: the number of replicas must be 1, 3, 5 or 7, not 4\n"
    assert run_json(address, "rules") == after
    restored = run_json(address, "rules", "--split-load", "0", "--dead-seconds", "300")
    assert restored == before


def test_split_appears_in_ranges_with_its_key_escaped(address):
    before = len(run_json(address, "ranges"))
    result = run("split", "b\x1b", "--connect", address)
    assert result.exit_code == 0, result.output
    assert "\x1b" not in result.output
    after = run_json(address, "ranges")
    assert len(after) == before + 1
    assert "b\\x1b" in [row["start"] for row in after]
    table = run("ranges", "--connect", address).output
    assert "0x621b" in table
    assert "\x1b" not in table


@pytest.mark.parametrize("charset", ["ascii", "latin-1"])
def test_characters_outside_the_output_encoding_are_escaped(address, charset):
    def output_of(*command):
        return CliRunner(charset=charset).invoke(main, [*command, "--connect", address]).output

    assert run("split", f"€{charset}", "--connect", address).exit_code == 0
    assert f"\\u20ac{charset}" in output_of("ranges")
    assert f"€{charset}" in [row["start"] for row in json.loads(output_of("ranges", "--json"))]


def test_merge_undoes_a_split(address):
    assert run("split", "m", "--connect", address).exit_code == 0
    before = [row["start"] for row in run_json(address, "ranges")]
    result = run("merge", "m", "--connect", address)
    assert result.output.splitlines() == ["merged at m"]
    after = [row["start"] for row in run_json(address, "ranges")]
    assert "m" in before
    assert after == [each for each in before if each != "m"]
    assert "no range starts at m" in run("merge", "m", "--connect", address).output


@pytest.mark.parametrize("timeout", [60.0, 0.0])
def test_retryable_refusal_is_retried_until_the_timeout(monkeypatch, timeout):
    refusal = Refused("range 1 is being changed", retryable=True)
    replies = [refusal, refusal, refusal, Done()]

    def admin_request(*_):
        yield from ()
        return replies.pop(0)

    monkeypatch.setattr(ClusterConnection, "admin_request", admin_request)
    monkeypatch.setattr(admin_client, "RETRY_INTERVAL_SECONDS", 0.0)
    monkeypatch.setattr(admin_client, "RETRY_TIMEOUT_SECONDS", timeout)
    result = run("split", "m", "--connect", f"127.0.0.1:{free_ports(1)[0]}")
    expected = (0, "split at m\n") if timeout else (1, "Error: range 1 is being changed\n")
    assert (result.exit_code, result.output) == expected


def test_only_node_cannot_be_drained_or_decommissioned(address):
    for operation in ("drain", "decommission"):
        result = run(operation, "1", "--yes", "--connect", address)
        assert (result.exit_code, result.output.splitlines()[-1]) == (
            1,
            "Error: node 1 is the only node; add another node first",
        )
    assert [row["state"] for row in run_json(address, "nodes")] == ["up"]


@pytest.mark.parametrize(
    "command",
    [
        ("move", "1", "9"),
        ("move", "1", "1", "--from", "1"),
        ("move", "99", "1"),
        ("split", "0xzz"),
        ("merge", "0xzz"),
        ("drain", "9"),
        ("undrain", "9"),
    ],
)
def test_impossible_command_fails_without_a_traceback(address, command):
    result = run(*command, "--connect", address)
    assert result.exit_code in (1, 2)
    assert result.output.splitlines()[-1].startswith("Error: ")
    assert "Traceback" not in result.output


def test_bench_receives_its_arguments_unchanged(monkeypatch):
    started = []
    monkeypatch.setattr("os.execve", lambda program, command, _: started.append((program, command)))
    assert CliRunner().invoke(main, ["bench", "kv", "--nodes", "1", "--help"]).exit_code == 0
    assert started == [(sys.executable, [sys.executable, "-m", "argosy.bench", "kv", "--nodes", "1", "--help"])]
