"""The options `--sharded`, `--sharded-share` and `--sharded-record`."""

import time
from collections.abc import Generator

import pytest

from tests.sharding.pool import SHARE_SECONDS_MAX, PoolFile, fingerprint, read_pool, shares_of, write_pool
from tests.sharding.writes import SplitCount, shard_writes

RECORDED_SECONDS_MAX = 3.0  # of one test


def pytest_configure(config: pytest.Config) -> None:
    monkeypatch = pytest.MonkeyPatch()
    config.add_cleanup(monkeypatch.undo)
    count = shard_writes(monkeypatch)
    number = config.getoption("--sharded-share")
    is_recording = config.getoption("--sharded-record")
    if (number is not None or is_recording) and config.getoption("numprocesses", None):
        raise pytest.UsageError("the pool's tests run in one process and in order; leave out --numprocesses")
    if number is not None:
        config.pluginmanager.register(Share(config, number, count))
    if is_recording:
        config.pluginmanager.register(Recorder(count))


class Share:
    """A plugin that selects one share of the pool, and fails a run that has split nothing."""

    def __init__(self, config: pytest.Config, number: int, count: SplitCount) -> None:
        self._pool = read_pool()
        self._count = count
        shares = shares_of(self._pool)
        self._number = number % len(shares)
        config.args = [str(config.rootpath / path) for path in shares[self._number]]

    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Function]) -> None:
        unseen = [each for each in items if fingerprint(each) not in self._pool[_path(each)].fingerprints]
        config.hook.pytest_deselected(items=unseen)
        items[:] = [each for each in items if each not in unseen]

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if not self._count.splits:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        outcome = f"The tests made {self._count.splits} splits" if self._count.splits else "FAILED: nothing was split"
        terminalreporter.write_line(f"{outcome}. Repeat this run with: pytest --sharded-share {self._number}")


class Recorder:
    """A plugin that replaces the pool's line of each file that runs, with the short tests that pass.

    It leaves out a file that has split nothing. Times are those of the processor, which other load changes least.
    """

    def __init__(self, count: SplitCount) -> None:
        self._count = count
        self._has_passed = True
        self._files: dict[str, PoolFile] = {}
        self._sharded_paths: set[str] = set()

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_protocol(self, item: pytest.Function) -> Generator[None, object, object]:
        self._has_passed = True
        splits = self._count.splits
        started_at = time.process_time()
        result = yield
        seconds = time.process_time() - started_at
        known = self._files.setdefault(_path(item), PoolFile(0.0, ()))
        if self._has_passed and seconds <= min(RECORDED_SECONDS_MAX, SHARE_SECONDS_MAX - known.seconds):
            self._files[_path(item)] = PoolFile(known.seconds + seconds, (*known.fingerprints, fingerprint(item)))
            if self._count.splits > splits:
                self._sharded_paths.add(_path(item))
        return result

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        self._has_passed &= report.passed

    def pytest_sessionfinish(self) -> None:
        others = {path: each for path, each in read_pool().items() if path not in self._files}
        write_pool(others | {path: self._files[path] for path in self._sharded_paths})


def _path(item: pytest.Item) -> str:
    return item.nodeid.partition("::")[0]
