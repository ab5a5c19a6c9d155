"""Tests that the bench shuts down cleanly on a signal and leaves nothing behind."""

import signal
import subprocess

import trio
from click.testing import CliRunner

from argosy.bench.cli import BenchGroup
from argosy.bench.harness import processes


def test_sigterm_is_deferred_like_ctrl_c():
    completed = []

    @trio.lowlevel.enable_ki_protection
    def step() -> None:
        signal.raise_signal(signal.SIGTERM)
        completed.append(True)

    async def work() -> None:
        step()
        await trio.sleep_forever()

    group = BenchGroup()
    group.command("work")(lambda: trio.run(work))
    assert CliRunner().invoke(group, ["work"]).exit_code == 130
    assert completed == [True]


def test_second_ctrl_c_does_not_interrupt_the_cleanup(tmp_path):
    class InterruptedOnKill(subprocess.Popen):
        def kill(self) -> None:
            signal.raise_signal(signal.SIGINT)
            super().kill()

    directory = tmp_path / "nodes"
    directory.mkdir()
    started = [InterruptedOnKill(["sleep", "600"]) for _ in range(2)]
    processes.kill_and_clean_up(started, directory)
    assert [each.returncode for each in started] == [-signal.SIGKILL] * 2
    assert not directory.exists()
    assert signal.getsignal(signal.SIGINT) is signal.default_int_handler
