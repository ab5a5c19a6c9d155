"""The command line: help, wrong usage, and what a person sees when nobody answers."""

import json
import resource
import subprocess
import sys
from contextlib import suppress

import pytest
from click.testing import CliRunner
from rich.console import Console

import argosy
from argosy.bench.harness.processes import free_ports
from argosy.cli import main
from argosy.cli.support import admin_client
from argosy.cli.support import output as shown
from argosy.cli.support.admin_client import AdminSession
from argosy.node.base.errors import AddressError
from argosy.node.base.terminal import escape_control_chars
from argosy.node.protocol.messages import Done, Refused
from argosy.node.transport.certificates import create_ca, create_certificate
from argosy.ranges.base.keys import format_key, format_range_key
from argosy.ranges.placement.protocol.admin import ClusterStatusResponse
from argosy.ranges.placement.protocol.messages import ClusterSettings
from argosy.runtime.remote import ClusterConnection


def run(*arguments: str):
    return CliRunner().invoke(main, arguments)


@pytest.mark.parametrize("command", sorted(main.commands.keys() - {"bench"}))
def test_every_command_explains_itself(command):
    result = run(command, "--help")
    assert result.exit_code == 0
    assert len(result.output.splitlines()) > 3


@pytest.mark.parametrize("package", ["argosy", "argosy.cli"])
def test_the_package_is_the_command(package):
    told = subprocess.run([sys.executable, "-m", package, "--help"], capture_output=True, text=True, check=True).stdout
    assert told.startswith("Usage: argosy [OPTIONS] COMMAND")


def test_a_node_has_as_many_links_as_the_system_lets_it():
    before = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (before[1] // 2, before[1]))
    try:
        assert run("start", "--data", "/dev/null/none", "--listen", "127.0.0.1:0").exit_code == 1
        assert resource.getrlimit(resource.RLIMIT_NOFILE) == (before[1], before[1])
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, before)


@pytest.mark.parametrize("label", ["host", "host=", "=a", "host=\udcff"])
def test_a_label_is_a_name_and_a_value(label, tmp_path):
    result = run("start", "--data", str(tmp_path / "data"), "--label", label)
    assert result.exit_code == 2
    assert "is not NAME=VALUE" in result.output


def test_what_does_not_exist_is_wrong_usage():
    assert run("sing").exit_code == 2


@pytest.mark.parametrize(
    ("command", "why"),
    [
        (("rules", "--split-bytes", "64"), "these are bytes: at least 65536, or 0 for never"),
        (("rules", "--merge-bytes", str(1 << 70)), "not in the range"),
        (("drain", str(1 << 64)), "not in the range"),
        (("move", "1", str(1 << 64)), "not in the range"),
        (("rules", "--dead-seconds", "1e30"), "not in the range"),
        (("rules", "--dead-seconds", "inf"), "not in the range"),
        (("rules", "--dead-seconds", "nan"), "nan is not a number"),
        (("split", "x" * 401), "longer than the 400 bytes that a key may have"),
        (("merge", "0x1"), "not hexadecimal"),
        (("split", "\udcff"), "is not UTF-8: give its bytes, after 0x"),
    ],
)
def test_what_no_cluster_could_follow_is_refused_before_it_is_asked(command, why):
    result = run(*command, "--at", f"127.0.0.1:{free_ports(1)[0]}")
    assert result.exit_code == 2
    assert why in result.output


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
def test_nobody_answers_is_told_in_one_line(command):
    result = run(*command, "--at", f"127.0.0.1:{free_ports(1)[0]}")
    assert result.exit_code == 1
    assert result.output.startswith("Error: ")
    assert len(result.output.splitlines()) == 1


@pytest.mark.parametrize("listen", ["0.0.0.0:4480", "10.0.0.1:4480"])
def test_beyond_loopback_needs_tls_or_a_loud_word(tmp_path, listen):
    result = run("start", "--data", str(tmp_path / "n"), "--listen", listen)
    assert result.exit_code == 1
    assert "--tls-dir" in result.output
    assert "--insecure" in result.output
    assert not (tmp_path / "n").exists()


@pytest.mark.parametrize("listen", ["nowhere", "127.0.0.1:", "127.0.0.1:99999", ":::4480"])
def test_an_address_that_is_none_is_told(tmp_path, listen):
    result = run("start", "--data", str(tmp_path / "n"), "--listen", listen)
    assert result.exit_code == 1
    assert listen in result.output
    assert not (tmp_path / "n").exists()


def test_a_node_warns_of_its_certificate_and_goes_on(tmp_path):
    create_ca(tmp_path / "authority")
    create_certificate(tmp_path / "authority", tmp_path / "tls", days=0)
    address = f"127.0.0.1:{free_ports(1)[0]}"
    arguments = ("--data", str(tmp_path / "n"), "--listen", address, "--tls-dir", str(tmp_path / "tls"))
    result = run("start", *arguments, "--join", address)
    assert "node.crt has ended: make a new one" in result.output
    assert result.output.splitlines()[-1].startswith(f"Error: {address} is this node's own address")


def test_a_node_cannot_join_itself(tmp_path):
    address = f"127.0.0.1:{free_ports(1)[0]}"
    result = run("start", "--data", str(tmp_path / "n"), "--listen", address, "--join", address)
    assert (result.exit_code, result.output) == (
        1,
        f"Error: {address} is this node's own address: --join names another node, of the cluster\n",
    )


def test_text_from_data_is_made_harmless():
    assert escape_control_chars("a\x1b[31mb\x07") == "a\\x1b[31mb\\x07"
    assert format_key(b"\xff\x00") == "0xff00"
    assert format_range_key(b"\x10") == "·"
    assert format_range_key(b"\x10FR/\x1b") == "FR/\\x1b"
    assert format_range_key(b"\x01") == "system:"


def test_sizes_have_units_that_fit():
    assert [shown.format_size(size) for size in (0, 1023, 1024, 5 << 20, 1 << 50)] == [
        "0 B", "1023 B", "1.0 KiB", "5.0 MiB", "1024.0 TiB",
    ]  # fmt: skip


def test_json_is_json(capsys):
    shown.print_json({"key": "ä\n"})
    assert json.loads(capsys.readouterr().out) == {"key": "ä\n"}


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with argosy.open(tmp_path_factory.mktemp("node") / "data", listen="127.0.0.1:0") as db:
        db["a\x1b[31m"] = b"1"
        yield db._runner.engine.transport._listener.address


def asked(address, *command):
    result = run(*command, "--at", address, "--json")
    assert result.exit_code == 0, result.uncommon_ready
    return json.loads(result.output)


def test_status(address):
    result = run("status", "--at", address)
    assert result.exit_code == 0
    assert result.output.splitlines() == ["healthy: 1 node, 1 range", "0 more nodes may die before some range stops"]
    assert asked(address, "status")["healthy"] is True


def test_the_status_says_how_far_back_snapshots_reach_where_that_is_not_as_usual(address, tmp_path):
    assert asked(address, "status")["kept_seconds"] == 3_600
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0", retention_seconds=90) as db:
        told = run("status", "--at", db._runner.engine.transport._listener.address).output
    assert told.splitlines()[-1] == "snapshots, at any replica, surely reach 90 s back"


def test_the_status_names_splits_and_merges(monkeypatch):
    splitting = ((2, False), (3, True), (4, False))
    found = ClusterStatusResponse(
        True, 1, 3, 9, (), (), (), (), 0, 0, 0, 5, splitting, ((7, 5),), 3_600.0, ClusterSettings()
    )
    monkeypatch.setattr(AdminSession, "request", lambda session, message: found)
    assert run("status").output.splitlines()[2:] == [
        "5 groups being changed",
        "being split: ranges 2, 4",
        "being split by load, if a key divides the requests: range 3",
        "range 5 is joining range 7, and is frozen until that is done or given up",
    ]
    told = asked("nowhere:1", "status")
    assert (told["splitting"][1], told["merging"]) == ({"range": 3, "by_load": True}, [{"range": 5, "into": 7}])


def test_the_status_says_what_is_wrong_and_what_helps(monkeypatch):
    found = ClusterStatusResponse(
        False, 0, 3, 1, (2, 3), (1,), ((3, 1),), (), 0, 2, 1, 0, (), (), 3_600.0, ClusterSettings()
    )
    monkeypatch.setattr(AdminSession, "request", lambda session, message: found)
    result = run("status")
    assert (result.exit_code, result.output.splitlines()) == (
        1,
        [
            "NOT HEALTHY: 3 nodes, 1 range",
            "0 more nodes may die before some range stops",
            "silent nodes: 2, 3; start them, or see `argosy decommission`",
            "draining nodes: 1; stopping one that still runs counts as a death",
            "node 3 is leaving: 1 replica left there",
            "2 of 2 groups (group 0, and one for each range) have no live majority; "
            "if it never comes back, see `argosy recover`",
            "1 range without a known leader",
        ],
    )


def test_a_narrow_table_has_all_that_a_wide_one_has(capsys):
    console = Console(width=30)
    console.print(shown.make_table("", ("node", "address", "state"), [(1, "192.168.100.1:24480", "decommissioned")]))
    cells = [line.split("│") for line in capsys.readouterr().out.splitlines() if "│" in line]
    assert ["".join(row[column].strip() for row in cells) for column in (2, 3)] == [
        "192.168.100.1:24480",
        "decommissioned",
    ]


def test_nodes(address):
    assert [row["address"] for row in asked(address, "nodes")] == [address]
    assert address in run("nodes", "--at", address).output


def test_no_room_for_the_answer_is_told_in_one_line(address):
    with open("/dev/full", "wb") as full:
        command = [sys.executable, "-m", "argosy.cli", "nodes", "--at", address]
        ended = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, text=True, check=False)
    told = "Error: there is no room for what is to be written: No space left on device\n"
    assert (ended.returncode, ended.stderr) == (1, told)


@pytest.mark.parametrize("words", ["nodes --at", "sql -c 'SELECT 1' --connect"])
def test_a_closed_input_or_output_is_no_error(address, words):
    command = f"exec {sys.executable} -m argosy.cli {words} {address} <&- >&-"
    ended = subprocess.run(["sh", "-c", command], stderr=subprocess.PIPE, text=True, check=False)
    assert (ended.returncode, ended.stderr) == (0, "")


def test_a_node_without_a_place_for_its_log_serves(tmp_path):
    at = f"127.0.0.1:{free_ports(1)[0]}"
    command = f"exec {sys.executable} -m argosy.cli start --data {tmp_path / 'data'} --listen {at} 2>&-"
    served = False
    with subprocess.Popen(["sh", "-c", command]) as node:
        while node.poll() is None and not served:
            with suppress(AddressError), argosy.connect(at) as db:
                served = db.get("a") is None
        node.terminate()
    assert (served, node.returncode) == (True, 0)


def test_rules_are_shown_and_each_option_changes_one(address):
    before = asked(address, "rules")
    assert before == asked(address, "status")["rules"]
    assert (before["split_load"], before["split_bytes"]) == (0, 64 << 20)
    shown = run("rules", "--at", address).output
    assert "64.0 MiB" in shown
    assert "never" in shown
    after = asked(address, "rules", "--split-load", "2500", "--dead-seconds", "90")
    assert after == {**before, "split_load": 2500, "dead_milliseconds": 90_000} == asked(address, "rules")
    assert "2500 requests/s" in run("rules", "--at", address).output
    refused = run("rules", "--replicas", "4", "--at", address)
    assert refused.exit_code == 1
    assert refused.output == "Error: a group has 1, 3, 5 or 7 replicas, not 4\n"
    assert asked(address, "rules") == after
    undone = asked(address, "rules", "--split-load", "0", "--dead-seconds", "300")
    assert undone == before


def test_a_split_shows_in_ranges(address):
    before = len(asked(address, "ranges"))
    result = run("split", "b\x1b", "--at", address)
    assert result.exit_code == 0, result.uncommon_ready
    assert "\x1b" not in result.output
    after = asked(address, "ranges")
    assert len(after) == before + 1
    assert "b\\x1b" in [row["start"] for row in after]
    shown = run("ranges", "--at", address).output
    assert "b\\x1b" in shown
    assert "\x1b" not in shown


@pytest.mark.parametrize("charset", ["ascii", "latin-1"])
def test_what_an_output_cannot_show_is_escaped(address, charset):
    def told(*command):
        return CliRunner(charset=charset).invoke(main, [*command, "--at", address]).output

    assert run("split", f"€{charset}", "--at", address).exit_code == 0
    assert f"\\u20ac{charset}" in told("ranges")
    assert f"€{charset}" in [row["start"] for row in json.loads(told("ranges", "--json"))]


def test_a_merge_undoes_a_split(address):
    assert run("split", "m", "--at", address).exit_code == 0
    before = [row["start"] for row in asked(address, "ranges")]
    result = run("merge", "m", "--at", address)
    assert result.output.splitlines() == ["merged at m"]
    after = [row["start"] for row in asked(address, "ranges")]
    assert "m" in before
    assert after == [each for each in before if each != "m"]
    assert "no range begins" in run("merge", "m", "--at", address).output


@pytest.mark.parametrize("patience", [60.0, 0.0])
def test_an_order_waits_until_another_change_is_over(monkeypatch, patience):
    early = Refused("range 1 is being changed", retryable=True)
    replies = [early, early, early, Done()]

    def control(*_):
        yield from ()
        return replies.pop(0)

    monkeypatch.setattr(ClusterConnection, "admin_request", control)
    monkeypatch.setattr(admin_client, "RETRY_INTERVAL_SECONDS", 0.0)
    monkeypatch.setattr(admin_client, "RETRY_TIMEOUT_SECONDS", patience)
    result = run("split", "m")
    told = (0, "split at m\n") if patience else (1, "Error: range 1 is being changed\n")
    assert (result.exit_code, result.output) == told


def test_the_only_node_neither_drains_nor_goes(address):
    for order in ("drain", "decommission"):
        result = run(order, "1", "--yes", "--at", address)
        assert (result.exit_code, result.output.splitlines()[-1]) == (
            1,
            "Error: node 1 is the only node: add another first",
        )
    assert [row["state"] for row in asked(address, "nodes")] == ["up"]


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
def test_what_cannot_be_done_is_told_in_one_line(address, command):
    result = run(*command, "--at", address)
    assert result.exit_code in (1, 2)
    assert result.output.splitlines()[-1].startswith("Error: ")
    assert "Traceback" not in result.output


def test_the_bench_is_started_with_its_arguments_as_they_are(monkeypatch):
    started = []
    monkeypatch.setattr("os.execve", lambda program, command, _: started.append((program, command)))
    assert CliRunner().invoke(main, ["bench", "kv", "--nodes", "1", "--help"]).exit_code == 0
    assert started == [(sys.executable, [sys.executable, "-m", "argosy.bench", "kv", "--nodes", "1", "--help"])]
