"""Statements of several PostgreSQL connections in a given order, on a simulated cluster.

A script has a title, and lines of the form `a: statement => answer`. The answer is the rows, the command tag, an
SQLSTATE or `waits`, and it is not checked if it is left out. A line without a statement, `a: => answer`, is the end of
the statement that was waiting.
"""

from dataclasses import replace
from unittest.mock import patch

from argosy.ranges.base.keys import SQL_SPACE
from argosy.sql.base.errors import SqlError
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.session.sources import simulated_sources
from argosy.sql.storage.login_settings import LoginSettings
from argosy.testing.controls import ReadyCluster
from argosy.testing.sim import builder
from argosy.testing.sim.network import LAN
from argosy.txn.client.interception import intercept
from argosy.txn.contention.lock_messages import LockKeys
from tests.sql.support.postgres_client import simple_query

WAITS = "waits"
BLOCKED_SECONDS = 0.4  # of simulated time. A statement that takes longer is waiting for a lock.
END_SECONDS = 10.0
SETUP = """
DROP SCHEMA public CASCADE; CREATE SCHEMA public;
CREATE TABLE t (id int PRIMARY KEY, v int, name text UNIQUE);
CREATE TABLE child (id int PRIMARY KEY, parent int REFERENCES t);
INSERT INTO t VALUES (1, 10), (2, 20)
"""


def read_scripts(path):
    return path.read_text().strip().split("\n\n")


def steady_cluster(nodes=1):
    """Return a simulated cluster whose network has no delays that could be taken for a wait."""
    with patch.object(builder, "random_link_model", lambda seed: replace(LAN, spike_probability=0.0)):
        return ReadyCluster(nodes, 1)


def lock_service(cluster):
    return cluster.cluster.nodes[0].store.hooks.services[LockKeys].service


def lock_table(cluster):
    return lock_service(cluster).table


def format_rows(rows):
    return ";".join("|".join("NULL" if each is None else each for each in row) for row in rows) or "no rows"


def outcome_of(answers):
    return answers[-1].tag if answers[-1].columns is None else format_rows(answers[-1].texts)


class SimulatedConnections:
    """Connections by name, each through a gateway of its own."""

    def __init__(self, cluster, postgres_defaults=True):
        self.cluster, self.errors = cluster, {}
        self._login, self._sessions, self.outcomes = LoginSettings(postgres_defaults), {}, {}

    def session(self, name):
        if name not in self._sessions:
            router = self.cluster.core.router
            engine = PostgresEngine(router)
            engine.sources, engine.database = simulated_sources(router), self.cluster.core.with_keyspace(SQL_SPACE)
            process_id = len(self._sessions) + 1
            self._sessions[name] = PostgresSession(engine, "argosy", "argosy", process_id, {}, None, self._login)
        return self._sessions[name]

    def send(self, name, text, seconds=BLOCKED_SECONDS):
        def on_done(answers, error):
            if error is not None and not isinstance(error, SqlError):
                raise error
            self.outcomes[name], self.errors[name] = outcome_of(answers) if error is None else error.state, error

        assert self.outcomes.get(name) != WAITS, f"{name} is still waiting"
        self.outcomes[name] = WAITS
        self.cluster.start(simple_query(self.session(name), text), on_done)
        return self.outcome(name, seconds)

    def outcome(self, name, seconds=END_SECONDS):
        if self.outcomes[name] == WAITS:
            self.cluster.advance(seconds, lambda: self.outcomes[name] != WAITS)
        return self.outcomes[name]

    def waiting(self):
        return [name for name, outcome in self.outcomes.items() if outcome == WAITS]

    def close(self):
        for session in self._sessions.values():
            self.cluster.run(session.close())


def traced(both, text):
    """Return the answer to a statement, and the names of its requests."""
    names = []

    def note(send):
        names.append(type(send.message).__name__)
        return send

    return outcome_of(both.cluster.run(intercept(simple_query(both.session("a"), text), note))), names


def run_script(connections, script):
    """Run a script, and assert each answer that it gives."""
    for line in script.strip().splitlines()[1:]:
        name, _, rest = line.partition(":")
        text, _, expected = (each.strip() for each in rest.partition(" => "))
        if text:
            actual = connections.send(name, text) if expected == WAITS else connections.send(name, text, END_SECONDS)
        else:
            actual = connections.outcome(name, BLOCKED_SECONDS) if expected == WAITS else connections.outcome(name)
        is_success = actual != WAITS and not (len(actual) == 5 and actual[:2].isdigit() and actual.isalnum())
        assert actual == expected if expected else is_success, f"{line}: got {actual}"
