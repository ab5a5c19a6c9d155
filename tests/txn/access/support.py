"""Helpers that set up users on a simulated cluster, and run the public API as one of them."""

from argosy.api.sync import Database
from argosy.node.protocol.access import Sender
from argosy.node.raftstore import access
from argosy.ranges.placement.protocol.access import AccessRules, Grant, User
from argosy.txn.access.acting import act_as
from argosy.txn.access.editing import change_rules
from argosy.txn.client.database import KvDatabase

ROLES = {
    "admin": (Grant("admin"),),
    "app_reader": (Grant("read", "prefix", b"app/"),),
    "app_writer": (Grant("write", "prefix", b"app/"),),
    "nobody": (),
    "other_writer": (Grant("write", "prefix", b"other/"),),
    "reader": (Grant("read"),),
    "sql_reader": (Grant("read", "sql"),),
    "sql_writer": (Grant("write", "sql"),),
    "writer": (Grant("write"),),
}
RULES = AccessRules(
    1, True, tuple(User(name, number, grants) for number, (name, grants) in enumerate(ROLES.items(), 1)), len(ROLES)
)


def change(cluster, edit):
    """Edit the rules, and let the nodes learn of it."""
    cluster.database.runner.run(change_rules(cluster.database.router, edit, 10.0))
    cluster.run_for(0.1)


class _UserRunner:
    def __init__(self, runner, user):
        self._runner, self._user = runner, user

    def run(self, coroutine):
        return self._runner.run(act_as(self._user, coroutine))

    def __getattr__(self, name):
        return getattr(self._runner, name)


def as_certificates(monkeypatch):
    """Let the nodes take each request of `act_as` for that of a client certificate, which the simulator lacks."""
    monkeypatch.setattr(access, "Sender", lambda user, **_: Sender(user, "simulated"))


def database_of(cluster, user):
    """Return a database whose requests the nodes check as those of `user`."""
    return Database(KvDatabase(cluster.database.router), _UserRunner(cluster.database.runner, user))
