"""The Linux tools with which faults are injected."""

import os
import shutil
import subprocess
import sys


class Unsupported(Exception):
    """This machine cannot inject a kind of fault; the text gives the reason."""


def require_root(tools: dict[str, str]) -> None:
    """Raise `Unsupported` unless this is root on Linux. `tools` maps each required program to its package."""
    if sys.platform != "linux":
        raise Unsupported("needs Linux")
    if os.geteuid() != 0:
        raise Unsupported("needs root")
    for tool, package in tools.items():
        if shutil.which(tool) is None:
            raise Unsupported(f"needs the program {tool}; install the package {package}")


def run(*command: object, stdin: str = "") -> None:
    """Run a tool to its end. Raises OSError with the tool's message if it fails."""
    words = [str(word) for word in command]
    result = subprocess.run(words, input=stdin, capture_output=True, text=True, start_new_session=True)
    if result.returncode:
        raise OSError(f"`{' '.join(words)}` failed: {result.stderr.strip()}")
