"""The option `--tier`. A test is in the tier that its closest marker names, or else in that of its folder.

Other systems than Linux skip the tests that have the marker `linux` or whose path starts with one of LINUX_PATHS.
"""

import sys
from collections import defaultdict
from pathlib import Path

import pytest

TESTS = Path(__file__).parent
QUICK_FOLDERS = (
    *("node", "ranges", "txn", "argosy/api", "argosy/gateway"),
    *("sql/base", "sql/functions", "sql/integrity", "sql/planner", "sql/pushdown", "sql/session", "sql/watch"),
)
# Most of their tests start a writer process.
SLOW_FOLDERS = ("node/storage/disk", "node/storage/integrity", "node/storage/state")
LINUX_PATHS = (
    *("bench/", "perf/", "live/test_bench", "live/postgres/test_bench", "live/test_cpu_cap", "stress/"),
    *("live/test_full_disk", "node/storage/test_full_disk", "live/test_gateway_processes"),
)
# The test files that have no case in the quick or the extended tier, each with a file that tests its feature there.
OUTSIDE_CI = {
    "tests/live/etcd/test_differential.py": "tests/txn/etcd/test_against_reference.py",
    "tests/live/etcd/test_histories.py": "tests/txn/etcd/test_concurrency.py",
    "tests/live/test_backup.py": "tests/argosy/backup/test_backup.py",
    "tests/live/test_checked_workloads.py": "tests/simulator/test_seeds.py",  # `make ci-compiled` also runs it.
    "tests/live/test_cluster.py": "tests/live/test_both_gateways.py",
    "tests/live/test_copied_directory.py": "tests/ranges/placement/catalog/test_state_machine.py",
    "tests/live/test_corruption.py": "tests/simulator/storage/test_corruption.py",
    "tests/live/test_decommission.py": "tests/argosy/cli/test_decommission.py",
    "tests/live/test_event_logging.py": "tests/simulator/replication/test_event_logging.py",
    "tests/live/test_gateway_processes.py": "tests/argosy/gateway/test_watchdog.py",
    "tests/live/test_gets_without_driver.py": "tests/simulator/test_gets.py",
    "tests/live/test_large_values.py": "tests/argosy/api/coordination/test_watch.py",
    "tests/live/test_lost_disk.py": "tests/simulator/faults/test_node_faults.py",
    "tests/live/test_order_service.py": "tests/examples/test_order_service.py",
    "tests/live/test_placement.py": "tests/simulator/replication/test_pinned_data.py",
    "tests/live/test_recover.py": "tests/argosy/cli/test_recover.py",
    "tests/live/test_recovery_advice.py": "tests/simulator/replication/test_lost_ranges.py",
    "tests/live/test_relays.py": "tests/simulator/faults/test_relays.py",
    "tests/live/test_tutorial.py": "tests/live/test_guide.py",
    "tests/live/test_undo.py": "tests/argosy/backup/test_copies.py",
    "tests/simulator/storage/test_many_spans.py": "tests/txn/requests/test_spans.py",
    "tests/simulator/test_counts.py": "tests/txn/requests/test_count.py",
    "tests/system/test_system.py": "tests/sql/storage/test_clearing.py",
}
FILES_IN_CI = pytest.StashKey[set[Path]]()  # set only if all tests have been collected


def needs_linux(item):
    prefixes = tuple(f"{TESTS}/{each}" for each in LINUX_PATHS)
    return item.get_closest_marker("linux") is not None or item.path.as_posix().startswith(prefixes)


def tier_of_folder(path):
    def is_in(folders):
        return path.as_posix().startswith(tuple(f"{TESTS}/{each}/" for each in folders))

    return "quick" if is_in(QUICK_FOLDERS) and not is_in(SLOW_FOLDERS) else "extended"


def tier_of(item):
    names = [each.name for each in item.iter_markers() if each.name in ("quick", "extended", "long", "longest")]
    if "long" in names or "longest" in names:
        return "long"
    return names[0] if names else tier_of_folder(item.path)


def mark_repetitions(items):
    """Move the cases that a marker `sampled` leaves out to the long tier. Those that are already long do not count."""
    cases_of = defaultdict(list)
    for item in items:
        if item.get_closest_marker("sampled") and tier_of(item) != "long":
            cases_of[item.function].append(item)
    for cases in cases_of.values():
        options = cases[0].get_closest_marker("sampled").kwargs
        sample = cases[options.get("first", 0) :: options["every"]] or cases
        for item in set(cases) - set(sample):
            item.add_marker(pytest.mark.long)


def pytest_ignore_collect(collection_path, config):
    """Spare the quick tier the import of files that have none of its tests."""
    if config.getoption("--tier") != ["quick"] or not collection_path.match("test_*.py"):
        return None
    is_needed = tier_of_folder(collection_path) == "quick" or b"mark.quick" in collection_path.read_bytes()
    return None if is_needed else True


@pytest.hookimpl(tryfirst=True)  # `-k` must not change the samples.
def pytest_collection_modifyitems(config, items):
    mark_repetitions(items)
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS and config.getoption("--tier") != ["quick"]:
        config.stash[FILES_IN_CI] = {each.path for each in items if tier_of(each) != "long"}
    if sys.platform != "linux":
        for each in filter(needs_linux, items):
            each.add_marker(pytest.mark.skip(reason="this test needs Linux"))
    if tiers := config.getoption("--tier"):
        config.hook.pytest_deselected(items=[each for each in items if tier_of(each) not in tiers])
        items[:] = [each for each in items if tier_of(each) in tiers]
