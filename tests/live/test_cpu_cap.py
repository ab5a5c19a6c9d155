"""Tests that the CPU cap limits a process with its children, and never leaves a process stopped."""

import os
import signal
import subprocess
import sys
import time
from contextlib import contextmanager
from pathlib import Path

import pytest

from argosy.bench.harness.cluster import wait_for
from argosy.bench.harness.cpu_cap.cap import CpuCap, default_share
from argosy.bench.harness.processes import child_pids, cpu_seconds
from argosy.bench.results.errors import BenchFailed

TINY_SHARE = 1e-6  # The first debt is never repaid, so only the end of the cap can resume a process.
BENCHMARK = f"""
import subprocess, sys
from argosy.bench.harness.cpu_cap.cap import CpuCap
server = subprocess.Popen(["sh", "-c", "while :; do :; done"], stdout=subprocess.DEVNULL, start_new_session=True)
with CpuCap({TINY_SHARE}, [server]) as cap:
    print(server.pid, cap.limiter.pid, flush=True)
    sys.stdin.read()
"""


def is_stopped(pid: int) -> bool:
    return Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[0] == "T"


@contextmanager
def busy_parent_and_child():
    with subprocess.Popen(["sh", "-c", "while :; do :; done & while :; do :; done"], process_group=0) as process:
        try:
            yield process, wait_for("the child", lambda: child_pids(process.pid))[0]
        finally:
            os.killpg(process.pid, signal.SIGKILL)


def test_parent_and_child_share_one_budget():
    with busy_parent_and_child() as (process, _), CpuCap(0.1, [process]):
        started, before = time.monotonic(), cpu_seconds(process.pid)
        # A slow limiter lets the processes overshoot, but they then stay stopped until the debt is repaid.
        wait_for(
            "the use to match the share",
            lambda: 0.2 <= cpu_seconds(process.pid) - before <= 0.1 * (time.monotonic() - started) + 0.03,
        )


def test_processes_resume_when_the_block_ends():
    with busy_parent_and_child() as (process, child):
        with CpuCap(TINY_SHARE, [process]):
            wait_for("both processes to stop", lambda: is_stopped(process.pid) and is_stopped(child))
        assert not is_stopped(process.pid)
        assert not is_stopped(child)


@pytest.mark.parametrize("victims", [("benchmark",), ("limiter",), ("limiter", "benchmark")])
def test_process_resumes_after_sigkill(victims):
    with subprocess.Popen([sys.executable, "-c", BENCHMARK], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as bench:
        server, limiter = map(int, bench.stdout.readline().split())
        try:
            wait_for("the server to stop", lambda: is_stopped(server))
            for victim in victims:
                os.kill({"benchmark": bench.pid, "limiter": limiter}[victim], signal.SIGKILL)
            wait_for("the server to resume", lambda: not is_stopped(server))
        finally:
            os.kill(server, signal.SIGKILL)
            bench.kill()


def test_only_children_can_be_capped():
    with busy_parent_and_child() as (_, grandchild), CpuCap(TINY_SHARE) as cap:
        with pytest.raises(BenchFailed, match="must be a running child"):
            cap.add(type("Process", (), {"pid": grandchild}))
        assert not is_stopped(grandchild)


def test_measurement_fails_if_the_limiter_died():
    with pytest.raises(BenchFailed, match="limiter exited"), CpuCap(0.1) as cap:
        cap.limiter.kill()
        cap.limiter.wait()


@pytest.mark.parametrize(("cores", "share"), [(1, 0.06), (2, 0.13), (64, 0.5)])
def test_default_share_leaves_room_for_the_load(monkeypatch, cores, share):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: range(cores))
    assert default_share() == share
