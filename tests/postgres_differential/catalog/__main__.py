"""The command line: starts both servers, and reports the differences that are not intended."""

import re
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

import click
import psycopg

from tests.postgres_differential.__main__ import connect_postgres
from tests.postgres_differential.catalog.reading import read_facts, uncalled_functions
from tests.sharding.nodes import sharded_server

INTENDED = [
    re.compile(line)
    for line in Path(__file__).with_name("intended.txt").read_text().splitlines()
    if line and not line.startswith("#")
]


def differences(ours, theirs):
    """Yield the facts that differ. A column or a call is compared only if both servers have it and its row."""
    for label in sorted(ours.keys() | theirs.keys()):
        mine, other = ours.get(label, "absent"), theirs.get(label, "absent")
        if mine != other and ("exists" in (mine, other) or "absent" not in (mine, other)):
            yield f"{label}: {mine!r} for {other!r}"


@click.command()
def main():
    """Compare the system tables, views and functions with those of PostgreSQL."""
    with ExitStack() as cleanup:
        theirs, _ = connect_postgres(cleanup)
        folder = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="argosy-catalog-")))
        server = cleanup.enter_context(sharded_server(folder, "--postgres-defaults"))
        cleanup.enter_context(server.connect()).execute("CREATE DATABASE compared")
        ours = cleanup.enter_context(psycopg.connect(server.url(), dbname="compared", autocommit=True))
        our_facts, their_facts = read_facts(ours), read_facts(theirs)
    found = list(differences(our_facts, their_facts))
    problems = [each for each in found if not any(pattern.match(each) for pattern in INTENDED)]
    problems += [f"No call compares {each}" for each in sorted(uncalled_functions())]
    for each in INTENDED:
        if not any(map(each.match, found)):  # That can depend on PostgreSQL's version, and on timing.
            click.echo(f"Note: no difference matches {each.pattern}")
    click.echo("\n".join(problems) or f"Compared {len(our_facts.keys() & their_facts.keys())} facts of the catalog.")
    sys.exit(bool(problems))


if __name__ == "__main__":
    main()
