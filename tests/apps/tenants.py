"""A cluster with TLS and access control on which each application is a user with a database of its own."""

import json
import ssl
from base64 import b64encode
from contextlib import closing
from http.client import HTTPSConnection

import psycopg
import pytest

import argosy
from argosy.bench.harness.cluster import free_ports, wait_for
from argosy.node.transport.certificates import create_ca, create_certificate
from tests.live.gateway_support import cli
from tests.live.postgres.cluster import DefaultsCluster
from tests.live.postgres.logins_support import fails
from tests.live.postgres.raw_requests import permitted, storage_of

TABLE_OF = {"django": "auth_user", "gitea": "issue"}  # Each has rows, a sequence and an index.
STATEMENTS = ("SELECT * FROM {}", "DELETE FROM {}", "TRUNCATE {} CASCADE", "DROP TABLE {} CASCADE")


class SharedCluster(DefaultsCluster):
    """Each user has its name as its password, and a client certificate."""

    def __init__(self):
        super().__init__()
        create_ca(self.directory / "ca")
        create_certificate(self.directory / "ca", self.directory / "node", hosts=["127.0.0.1"])
        self.tls_dir = self.certificate("root")
        self.etcd_port, self.http_port = free_ports(2)

    def certificate(self, user):
        create_certificate(self.directory / "ca", self.directory / user, "client", False, user=user)
        return str(self.directory / user)

    def _spawn(self, slot, extra_args):
        others = [f"--etcd-listen=127.0.0.1:{self.etcd_port}", f"--http=127.0.0.1:{self.http_port}"]
        return super()._spawn(slot, [*extra_args, f"--tls-dir={self.directory / 'node'}", *others * (slot == 1)])

    def url(self, slot=1, database="argosy", user="root"):
        return f"postgresql://{user}:{user}@127.0.0.1:{self.ports[slot]}/{database}?sslmode=require"

    def log_in(self, user, database):
        return psycopg.connect(self.url(2, database, user), autocommit=True)

    def start(self, count, settings=None):
        super().start(count, settings)
        with self.connect() as root:
            root.execute("CREATE USER root SUPERUSER PASSWORD 'root'")
        cli("auth", "enable", "--connect", self.address(), "--tls-dir", self.tls_dir)
        for slot in self.ports:
            wait_for("access control", lambda slot=slot: self._refuses_strangers(slot))

    def _refuses_strangers(self, slot):
        try:
            psycopg.connect(self.url(slot, user="stranger")).close()
        except psycopg.OperationalError:
            return True
        return False

    def add_tenant(self, name):
        """Create a user and its database, and return their URLs. Django's test runner needs CREATEDB."""
        with self.connect() as root:
            root.execute(f"CREATE USER {name} PASSWORD '{name}' CREATEDB")
            root.execute(f"CREATE DATABASE {name} OWNER {name}")
        return [self.url(slot, name, name) for slot in self.ports]

    def check_apart(self, user, other):
        """Check that a user cannot reach another's data. Returns the number of that one's tables."""
        with self.log_in(user, other) as guest:  # As in PostgreSQL, PUBLIC may connect at first.
            tables = guest.execute(
                "SELECT quote_ident(tablename) FROM pg_tables WHERE schemaname = 'public'"
            ).fetchall()
            assert {fails(guest, each.format(*table)) for table in tables for each in STATEMENTS} == {"42501"}
            assert not guest.execute("SELECT * FROM pg_stats").fetchall()
        with self.log_in(user, user) as own:
            for each in ("DROP DATABASE {}", "CREATE DATABASE x TEMPLATE {}", "ALTER USER {} PASSWORD 'x'"):
                assert fails(own, each.format(other)) == "42501"
        self._check_own_port(user, other)
        self._check_http(user)
        return len(tables)

    def _check_own_port(self, user, other):
        with argosy.connect(self.address(), tls_dir=self.tls_dir) as root:
            own, foreign = (storage_of(root, each, TABLE_OF[each]) for each in (user, other))
        with argosy.connect(self.address(), tls_dir=self.certificate(user)) as db:
            assert permitted(db, own, ["read rows"])
            assert permitted(db, foreign) == {"read catalog", "listen"}
            with self.log_in(other, other) as owner:
                owner.execute(f"REVOKE ALL ON DATABASE {other} FROM PUBLIC")
            wait_for("the revoke", lambda: not permitted(db, foreign))
            with pytest.raises(psycopg.OperationalError, match="permission denied for database"):
                self.log_in(user, other)
            with pytest.raises(argosy.PermissionDenied):
                db.watch_table(TABLE_OF[other], database=other)
            with pytest.raises(argosy.PermissionDenied):
                db.backup(self.directory / "backup")

    def _check_http(self, user):
        folder = self.directory / user
        context = ssl.create_default_context(cafile=folder / "ca.crt")
        context.load_cert_chain(folder / "client.crt", folder / "client.key")
        with closing(HTTPSConnection("127.0.0.1", self.etcd_port, context=context)) as etcd:
            etcd.request("POST", "/v3/kv/range", json.dumps({"key": "AA==", "range_end": "AA=="}))
            assert etcd.getresponse().status == 403
        with closing(HTTPSConnection("127.0.0.1", self.http_port, context=context)) as console:
            console.request("GET", "/", headers={"Authorization": b"Basic " + b64encode(f"{user}:{user}".encode())})
            assert console.getresponse().status == 403
