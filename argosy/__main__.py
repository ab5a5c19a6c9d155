"""Entry point for `python -m argosy`, which runs the `argosy` command."""

from argosy.cli import main

main(prog_name="argosy")
