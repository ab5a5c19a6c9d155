"""Entry point of `argosy bench` and `python -m bench`."""

from argosy.bench.cli import run

run()
