"""Patches every Python process that has this folder on its path, as its environment variables say."""

import os
import traceback

try:
    import pytest

    from tests.shortcuts.selection import install_in_child
    from tests.sql.optimizer.coverage import watch_plans
    from tests.sql.support.distortion import distort_plans
    from tests.sql.support.shrinking import shrink_process

    if rows := os.environ.get("SHRINK_ROWS"):
        shrink_process(pytest.MonkeyPatch(), int(rows))
    if plans := os.environ.get("PLANS"):
        distort_plans(pytest.MonkeyPatch(), plans)
    if selection := os.environ.get("SHORTCUTS"):
        install_in_child(pytest.MonkeyPatch(), selection)
    if os.environ.get("SHARDED"):
        from tests.sharding.writes import shard_writes

        shard_writes(pytest.MonkeyPatch())
    if plan_log := os.environ.get("PLAN_LOG"):
        watch_plans(pytest.MonkeyPatch(), plan_log)
except Exception:  # Python would only print a line, and the test would pass without the patches.
    traceback.print_exc()
    os._exit(1)
