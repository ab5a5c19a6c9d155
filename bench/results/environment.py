"""The first row of JSON output, which records the versions, machine, parameters, seed and time of a benchmark."""

import os
import platform
import shutil
import sqlite3
import subprocess
import time
from collections.abc import Mapping
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path
from typing import Any

import argosy.node.raftstore.store

IS_COMPILED = not str(argosy.node.raftstore.store.__file__).endswith(".py")
PACKAGES = ("argosy", "trio", "cbor2", "lmdb")
COMMAND_TIMEOUT_SECONDS = 10.0


def environment_row(command: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
    """Return the environment row of one invocation. The seed, if any, is among the `parameters`."""
    return {
        "about": {
            "command": command,
            "parameters": dict(parameters),
            "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
            "versions": software_versions(),
            "machine": machine_info(),
        }
    }


def software_versions() -> dict[str, str]:
    """Return the versions of Python, Argosy, its dependencies and the installed baselines, and a clone's commit."""
    versions = {"python": platform.python_version()}
    for name in PACKAGES:
        try:
            versions[name] = version(name)
        except PackageNotFoundError:
            continue
    versions["build"] = "compiled" if IS_COMPILED else "interpreted"
    if IS_COMPILED:
        versions["argosy"] = f"{versions.get('argosy', '')} compiled".strip()
    versions["sqlite3"] = sqlite3.sqlite_version
    commit = _first_output_line("git", "-C", str(Path(__file__).parent), "rev-parse", "--short", "HEAD")
    etcd = _first_output_line("etcd", "--version")
    return versions | {name: text for name, text in (("commit", commit), ("etcd", etcd.rpartition(" ")[2])) if text}


def machine_info() -> dict[str, Any]:
    """Return the processor, the number of cores available to this process, the memory and the operating system."""
    return {
        "processor": _read_proc_field("/proc/cpuinfo", "model name") or platform.machine(),
        "cores": len(os.sched_getaffinity(0)),
        "memory_gib": round(int((_read_proc_field("/proc/meminfo", "MemTotal") or "0").split()[0]) / (1 << 20), 1),
        "system": f"{platform.system()} {platform.release()}",
    }


def _read_proc_field(path: str, name: str) -> str:
    try:
        lines = Path(path).read_text(encoding="utf-8").splitlines()
    except OSError:
        return ""
    return next((line.partition(":")[2].strip() for line in lines if line.startswith(name)), "")


def _first_output_line(*command: str) -> str:
    """Return the first line of a command's output, or "" if the program is missing or fails."""
    if shutil.which(command[0]) is None:
        return ""
    process = subprocess.run(command, capture_output=True, text=True, timeout=COMMAND_TIMEOUT_SECONDS, check=False)
    return process.stdout.split("\n")[0].strip() if process.returncode == 0 else ""
