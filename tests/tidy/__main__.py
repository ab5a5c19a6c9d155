"""Runs all checks and prints their findings. The exit status is 1 if there are any."""

import gc
import sys
from pathlib import Path

from tests.tidy import caches, dead, handlers, imports, prose, sizes

CHECKS = (
    sizes.long_functions,
    imports.foreign_imports,
    imports.core_imports,
    imports.root_name_imports,
    imports.lazy_names_in_dataclasses,
    imports.imports_between_tests,
    handlers.waits_in_handlers,
    handlers.errors_caught_without_undo,
    dead.dead_code,
    caches.unlisted_caches,
    prose.broken_references,
    prose.broken_links,
    prose.missing_pages,
    prose.unfinished_words,
    prose.sleeping_tests,
)


def main() -> int:
    """Print all findings, and return the exit status."""
    gc.disable()  # The syntax trees of all files stay in use, and each collection would visit them.
    root = Path(__file__).resolve().parents[2]
    findings = [finding for check in CHECKS for finding in check(root)]
    for finding in findings:
        print(finding)
    print(f"tidy: {len(findings)} findings of {len(CHECKS)} checks")
    return 1 if findings else 0


if __name__ == "__main__":
    sys.exit(main())
