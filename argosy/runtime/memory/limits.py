"""The memory of the machine, and the limits of this process's control groups."""

import os
from contextlib import suppress
from pathlib import Path

CGROUPS = Path("/sys/fs/cgroup")
OWN_CGROUPS = Path("/proc/self/cgroup")


def machine_memory() -> int:
    """Return the physical memory in bytes."""
    return os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")


def cgroup_limit() -> int | None:
    """Return the lowest memory limit of this process's control groups and their parents, or None without one.

    In a container, the group's own directory is often mounted as the root, so its path may not exist.
    """
    version_1 = version_2 = Path()
    with suppress(OSError, ValueError):
        for line in OWN_CGROUPS.read_text(errors="surrogateescape").splitlines():
            _, controllers, path = line.split(":", 2)
            if not controllers:
                version_2 = Path(path.lstrip("/"))
            elif "memory" in controllers.split(","):
                version_1 = Path(path.lstrip("/"))
    files = [CGROUPS / "memory" / each / "memory.limit_in_bytes" for each in (version_1, *version_1.parents)]
    files += [
        CGROUPS / each / name for each in (version_2, *version_2.parents) for name in ("memory.max", "memory.high")
    ]
    limits = []
    for file in files:
        with suppress(OSError, ValueError):  # Without a limit, version 2 has the text "max", and 1 a huge number.
            limits.append(int(file.read_text()))
    for group in (version_1, *version_1.parents):
        with suppress(OSError, ValueError, KeyError):  # Only this file shows the limit of a parent that is not mounted.
            lines = (CGROUPS / "memory" / group / "memory.stat").read_text().splitlines()
            limits.append(int(dict(each.split() for each in lines)["hierarchical_memory_limit"]))
    return min([each for each in limits if 0 < each < machine_memory()], default=None)
