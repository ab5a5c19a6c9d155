"""The option `--tier`. A test is in the tier that its closest marker names, or else in that of its folder."""

from pathlib import Path

TESTS = Path(__file__).parent
QUICK_FOLDERS = (
    *("node", "ranges", "txn", "argosy/api", "argosy/gateway"),
    *("sql/base", "sql/functions", "sql/integrity", "sql/planner", "sql/pushdown", "sql/session", "sql/watch"),
    *("sql/postgres/locks", "sql/postgres/values"),
)


def tier_of_folder(path):
    return "quick" if path.as_posix().startswith(tuple(f"{TESTS}/{each}/" for each in QUICK_FOLDERS)) else "extended"


def tier_of(item):
    names = [each.name for each in item.iter_markers() if each.name in ("quick", "extended", "long")]
    if "long" in names:
        return "long"
    return names[0] if names else tier_of_folder(item.path)


def pytest_ignore_collect(collection_path, config):
    """Spare the quick tier the import of files that have none of its tests."""
    if config.getoption("--tier") != ["quick"] or not collection_path.match("test_*.py"):
        return None
    is_needed = tier_of_folder(collection_path) == "quick" or b"mark.quick" in collection_path.read_bytes()
    return None if is_needed else True


def pytest_collection_modifyitems(config, items):
    if tiers := config.getoption("--tier"):
        config.hook.pytest_deselected(items=[each for each in items if tier_of(each) not in tiers])
        items[:] = [each for each in items if tier_of(each) in tiers]
