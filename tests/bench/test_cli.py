"""Tests that the bench rejects options that it would otherwise ignore or hang on."""

import subprocess
import sys

import pytest
from click.testing import CliRunner

from argosy.bench.cli import main
from argosy.bench.harness.cluster import ProcessCluster


def run_cli(*words: str) -> tuple[int, str]:
    result = CliRunner().invoke(main, words)
    return result.exit_code, result.output.splitlines()[-1]


@pytest.fixture
def forbid_cluster(monkeypatch):
    monkeypatch.setattr(ProcessCluster, "__init__", lambda cluster: pytest.fail("no cluster may be started"))


@pytest.mark.parametrize(
    "words",
    [
        ("kv", "--seconds", "nan"),
        ("etcd", "--seconds", "0"),
        ("features", "--size", "9"),
        ("bank", "--clients", "4", "--connections", "8"),
        ("bank", "--clients", "64", "--connections", "10"),
        ("bank", "--accounts", "10", "--best"),
        ("bank", "--peer", "reads"),
        ("bank", "--hot", "--best"),
        ("scaling", "--nodes", "³"),
        ("kv", "--ycsb", "A", "--read"),
        ("kv", "--ycsb", "A", "--peer", "etcd"),
        ("kv", "--keys", "latest"),
        ("scaling", "--share", "0"),
        ("scaling", "--plot", "curve.txt"),
        ("planes", "--plot", "no such directory/planes.png"),
        ("scaling", "--members", "3"),
        ("scaling", "--tls-dir", "."),
        ("scaling", "--connect", "127.0.0.1:1", "--share", "0.1"),
        ("scaling", "--connect", "127.0.0.1:1", "--nodes", "3"),
        ("elasticity", "--nodes", "6", "--add", "6"),
        ("simulated-scale", "--nodes", "2"),
        ("kv", "--records", "1000"),
    ],
)
def test_invalid_or_ineffective_options_are_usage_errors(forbid_cluster, words):
    assert run_cli(*words)[0] == 2


@pytest.mark.parametrize("command", sorted(main.commands))
def test_every_command_has_help(command):
    result = CliRunner().invoke(main, [command, "--help"])
    assert result.exit_code == 0
    assert len(result.output.splitlines()) > 3


def test_unusable_paths_are_one_line_errors(monkeypatch, tmp_path):
    binary_file, row = tmp_path / "bytes", tmp_path / "row.json"
    binary_file.write_bytes(b"\x92")
    row.write_text('{"peer": "argosy"}')
    assert run_cli("suite", "--output", str(binary_file / "out")) == (
        1,
        f"Error: cannot create the directory {binary_file}/out: Not a directory",
    )
    assert run_cli("compare", str(row), str(binary_file))[1].startswith(f"Error: {binary_file} is neither JSON nor")
    assert (
        run_cli("report", str(row), "--output", str(tmp_path))[1]
        == f"Error: {row} contains no results; pass the --json output of a benchmark, or a results.json from "
        "`argosy bench suite`"
    )
    monkeypatch.setenv("ARGOSY_BENCH_DIR", str(tmp_path / "none"))
    assert run_cli("failover") == (1, f"Error: ARGOSY_BENCH_DIR is not a directory: {tmp_path}/none")


def test_help_needs_no_extra():
    extras = ("sqlglot", "pgparse", "psycopg", "matplotlib", "diskcache", "sqlalchemy", "h2", "google")
    code = f"import sys; sys.modules |= dict.fromkeys({extras}); from argosy.bench.cli import main; main(['--help'])"
    result = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=False)
    assert "tpch" in result.stdout, result.stderr
