"""The entry point of `python -m argosy.cli`, which is equivalent to `argosy`."""

from argosy.cli import main

main(prog_name="argosy")
