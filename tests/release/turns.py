"""Runs `argosy bench` so that each run waits for its turn: it prints an empty line, and then reads a line."""

import re
import sys
from contextlib import nullcontext

from argosy.bench import cli
from argosy.bench.results import console


def wait_for_turn(progress: str) -> None:
    if re.search(r"run \d+ of", progress):
        print(flush=True)
        if not sys.stdin.readline():
            raise KeyboardInterrupt


if __name__ == "__main__":
    console.progress_reporter = lambda: nullcontext(wait_for_turn)
    cli.run()
