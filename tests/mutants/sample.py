"""The choice of mutants for a release: those in changed files, and a share of the others that rotates."""

import subprocess
from zlib import crc32

from tests.mutants.mutant import ROOT, Mutant

ROTATION = 8  # Each mutant runs at least once in this many releases.


def changed_files(commit: str) -> set[str]:
    """Return the paths that differ between a commit and the working tree."""
    command = ["git", "diff", "--name-only", "--no-renames", commit, "--"]
    return set(subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE, text=True).stdout.splitlines())


def release_count() -> int:
    """Return the number of versions in the changelog."""
    return (ROOT / "CHANGELOG.md").read_text().count("\n## ")


def for_release(mutants: list[Mutant], changed: set[str], release: int) -> list[Mutant]:
    """Return the mutants in the changed files, and those whose turn it is in the release with this number."""
    return [each for each in mutants if each.path in changed or (crc32(each.name.encode()) + release) % ROTATION == 0]
