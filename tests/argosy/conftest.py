"""Fixtures that run a test against both an embedded and a remote database."""

from functools import partial

import pytest

import argosy
from argosy.bench.harness.processes import free_ports


@pytest.fixture(scope="module")
def served_node(tmp_path_factory):
    """Yield the address and the database of a node that runs in a thread."""
    address = f"127.0.0.1:{free_ports(1)[0]}"
    with argosy.open(tmp_path_factory.mktemp("served"), listen=address) as db:
        yield address, db


@pytest.fixture(params=["embedded", "remote"])
def opener(request, tmp_path, served_node):
    """Return a function that opens or connects to a database, which is empty at first."""
    if request.param == "embedded":
        return partial(argosy.open, tmp_path / "data")
    address, db = served_node
    with db.transaction() as tx:
        for key, _ in list(tx.scan()):
            tx.delete(key)
    return partial(argosy.connect, address)
