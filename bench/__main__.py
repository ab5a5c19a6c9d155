"""Entry point of `argosy bench`."""

from argosy.bench.cli import run

run()
