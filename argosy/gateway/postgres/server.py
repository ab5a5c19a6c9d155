"""The listener of `argosy start --pg-listen`."""

import hmac
import os
import socket
from contextlib import closing, suppress
from dataclasses import replace
from functools import partial
from typing import Final

import trio

from argosy.gateway.access.logins import Logins
from argosy.gateway.base.certificate import ServerCertificate
from argosy.gateway.base.channel import Channel, Disconnected, accept
from argosy.gateway.base.containment import contained, restarting
from argosy.gateway.base.context import Gateway
from argosy.gateway.base.questions import answer_questions
from argosy.gateway.postgres.activity.audit import ConnectionAudit
from argosy.gateway.postgres.backend_messages import error_response
from argosy.gateway.postgres.connection import CONNECTION, Connection, Shared
from argosy.gateway.postgres.databases import Databases
from argosy.gateway.postgres.housekeeping import return_memory
from argosy.gateway.postgres.login import ALPN_PROTOCOL, CancelRequest, Client, Login
from argosy.gateway.postgres.preemption import GreenletStack, Preemption
from argosy.gateway.postgres.roles import connections_allowed, forget_outdated_plans, require_connect
from argosy.gateway.postgres.siblings import KEY_BYTES, PID_BYTES, Siblings
from argosy.node.base.clock import Clock, wall_time
from argosy.node.transport.address import is_loopback
from argosy.ranges.placement.protocol.access import User
from argosy.runtime.sql_workspace import system_workspace
from argosy.sql.base.dialect import Dialect
from argosy.sql.base.errors import SqlError
from argosy.sql.base.system.backend import Backend
from argosy.sql.planner.binding.rules import rules_of
from argosy.sql.postgres.engine import PostgresEngine
from argosy.sql.postgres.session import PostgresSession
from argosy.sql.postgres.settings.definitions import CONNECTIONS_MAX
from argosy.sql.postgres.temporary import remove_abandoned
from argosy.txn.activity.client import find_gateways
from argosy.txn.activity.messages import (
    Answer,
    ListSessions,
    ListStatements,
    Question,
    ResetStatements,
    SessionList,
    SessionSignalled,
    SignalOutcome,
    SignalOwnSession,
    SignalSession,
)
from argosy.txn.leases.client import SHARED_TTL_SECONDS
from argosy.txn.protocol.errors import ArgosyError, Unavailable

STARTING_MAX: Final = 1_000  # With this many connections not logged in, a new one displaces the oldest.
STARTUP_SECONDS: Final = 20.0
ACCESS_CHECK_SECONDS: Final = 1.0
FIRST_SWEEP_SECONDS: Final = 1.5 * SHARED_TTL_SECONDS  # The lease of a predecessor has expired by then.
SWEEP_SECONDS: Final = 60.0
REMOTE_CANCELS_MAX: Final = 16  # They need no login, so they must not crowd out the requests of users.
ENGINES_MAX: Final = 32  # At most this many engines keep their caches without a connection.


async def serve(gateway: Gateway, listener: socket.socket) -> None:
    """Serve until cancelled."""
    rules_of(Dialect.POSTGRES)  # Otherwise the first statement would import them, while all others wait.
    server = _Server(gateway, is_public=not is_loopback(listener.getsockname()[0]))
    listener.setblocking(False)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(restarting, gateway.log, server.follow_access_rules)
        nursery.start_soon(restarting, gateway.log, server.follow_grants)
        nursery.start_soon(restarting, gateway.log, server.share_resources)
        nursery.start_soon(restarting, gateway.log, server.remove_abandoned_schemas)
        nursery.start_soon(restarting, gateway.log, partial(server.siblings.receive_cancels, server.cancel))
        nursery.start_soon(restarting, gateway.log, partial(answer_questions, gateway, "pg", server.answer))
        while True:
            await trio.lowlevel.wait_readable(listener)
            await server.siblings.defer_to_idler()
            if (accepted := await accept(listener)) is not None:
                server.siblings.count_connections(1)
                nursery.start_soon(server.serve_connection, *accepted)


class _Server:
    """The connections of one listener, and an engine for each of their users in each database."""

    def __init__(self, gateway: Gateway, is_public: bool) -> None:
        tls_dir = gateway.config.tls_dir
        self._is_public = is_public
        self._certificate = None if tls_dir is None else ServerCertificate(tls_dir, [ALPN_PROTOCOL])
        self.siblings = Siblings(gateway.config.workers)
        self._workspace = system_workspace(self.siblings.count, gateway.config.memory_scale)
        self._workspace.clock = Clock().now
        self._shared = Shared(gateway, Logins(gateway), Preemption(self._workspace, Clock().now))
        self._workspace.new_stack = GreenletStack
        self._started_at = wall_time()
        self._databases = Databases(gateway.config.postgres_defaults)
        # By user number, role id and database id, the most recently used last.
        self._engines: dict[tuple[int | None, int, int], PostgresEngine] = {}
        self._remote_cancels = trio.CapacityLimiter(REMOTE_CANCELS_MAX)
        self._starting: dict[trio.CancelScope, None] = {}  # oldest first
        self._connections: dict[bytes, Connection] = {}  # by process id

    async def follow_access_rules(self) -> None:
        """End the connections that have lost their access, also if they are idle or in a long statement."""
        with suppress(Unavailable):
            rules = await self._shared.logins.rules()
            if self._is_public and not any(user.verifier for user in rules.users):
                self._shared.gateway.log.warning(
                    "--pg-listen requires a password, but no user has one; see `argosy auth user add --help`"
                )
        while True:
            await trio.sleep(ACCESS_CHECK_SECONDS)
            for connection in self._connections.values():
                try:
                    connection.check_access()
                except Exception as error:
                    connection.fail(error)

    async def follow_grants(self) -> None:
        """Let changed grants apply to the transactions that have older snapshots."""
        gateway = self._shared.gateway
        while True:
            await trio.sleep(ACCESS_CHECK_SECONDS)
            engines = {*self._engines.values(), *(each.engine for each in self._connections.values())}
            if checking := [each for each in engines if each.checks_privileges]:
                await gateway.run(forget_outdated_plans(gateway.database, checking))

    async def share_resources(self) -> None:
        """Suspend slow expressions, and return the memory of finished statements."""
        with self._shared.preemption.timer():
            await return_memory(self._trim_caches, self._workspace.pool)

    async def remove_abandoned_schemas(self) -> None:
        """Drop the temporary objects of sessions whose gateway has died, which may be this one's predecessor."""
        gateway = self._shared.gateway
        await trio.sleep(FIRST_SWEEP_SECONDS)
        while True:
            with suppress(ArgosyError):
                await gateway.run(remove_abandoned(partial(PostgresEngine, gateway.database.router)))
            await trio.sleep(SWEEP_SECONDS)

    def _trim_caches(self) -> None:
        for engine in self._engines.values():
            engine.trim_caches()

    async def serve_connection(self, accepted: socket.socket, host: str) -> None:
        """Serve one connection to its end. No error of it reaches the others."""
        with contained(self._shared.gateway.log, CONNECTION), accepted, closing(Channel(accepted, host)) as channel:
            try:
                client = await self._log_in(channel)
                if isinstance(client, CancelRequest):
                    with trio.move_on_after(STARTUP_SECONDS):
                        await self._route_cancel(client.key)
                else:
                    await self._serve_client(channel, client)
            except Disconnected:
                pass
            except SqlError as error:
                self._shared.monitor.errors[error.state[:2]] += 1
                channel.write(error_response(error, "FATAL"))
            except Exception as error:
                self._shared.log_internal_error(error)
                channel.write(error_response(SqlError("XX000", "internal error"), "FATAL"))
        self.siblings.count_connections(-1)

    async def _log_in(self, channel: Channel) -> Client | CancelRequest:
        if len(self._starting) >= STARTING_MAX:
            oldest = next(iter(self._starting))
            del self._starting[oldest]
            oldest.cancel()
        with trio.move_on_after(STARTUP_SECONDS) as scope:
            self._starting[scope] = None
            try:
                accounts = self._shared.gateway.config.allowed_accounts
                return await Login(channel, self._shared.logins, self._certificate, self._is_public, accounts).run()
            finally:
                self._starting.pop(scope, None)
        raise Disconnected

    def cancel(self, key: bytes) -> bool:
        """Cancel the statement of the connection with this key. Returns whether this worker has that connection."""
        connection = self._connections.get(key[:PID_BYTES])
        if connection is None or not hmac.compare_digest(connection.key, key):
            return False
        connection.cancel()
        return True

    async def _route_cancel(self, key: bytes) -> None:
        """Carry out a CancelRequest, which a load balancer may have sent to any node."""
        if self.cancel(key) or await self.siblings.forward_cancel(key) or len(key) != KEY_BYTES:
            return
        gateway = self._shared.gateway
        with suppress(Unavailable):
            async with self._remote_cancels:
                gateways = await gateway.run(find_gateways(gateway.database.router))
                await gateway.run(gateways.signal(int.from_bytes(key[:PID_BYTES]), False, key[PID_BYTES:]))

    def answer(self, question: Question) -> Answer:
        """Answer a request that the node has passed on. A node has checked that its sender may name its `user`."""
        monitor, connections = self._shared.monitor, self._connections.values()
        match question:
            case ListSessions(user, normalized):
                return SessionList(tuple([each.describe(normalized) for each in connections if user in (0, each.user)]))
            case SignalSession():
                return SessionSignalled(self._signal(question))
            case ListStatements(user):
                return monitor.statements.listing(user)
            case ResetStatements():
                monitor.statements.reset(question, wall_time())
                return None
        return monitor.metrics([each.describe(True) for each in connections], self._workspace.pool)

    def _signal(self, request: SignalSession) -> SignalOutcome:
        connection = self._connections.get(request.process_id.to_bytes(PID_BYTES))
        if connection is None:
            return "missing"
        if isinstance(request, SignalOwnSession):
            has_key = hmac.compare_digest(connection.key[PID_BYTES:], request.secret)
            if not (request.user == connection.user if request.user else has_key):
                return "denied"
        if request.terminate:
            connection.terminate(SqlError("57P01", "terminating connection due to administrator command"))
        else:
            connection.cancel()
        return "signalled"

    async def _serve_client(self, channel: Channel, client: Client) -> None:
        gateway = self._shared.gateway
        database_id, settings = await gateway.run(self._databases.find(gateway.database, client.database))
        user = client.user
        if user is not None and user.sql is not None:
            try:
                await self._admit(user, database_id, client.database)
            except SqlError as error:
                self._shared.logins.audit.refused(user.name, error.message, database=client.database, host=channel.host)
                raise
            settings = settings._replace(database_settings=(*settings.database_settings, *user.sql.settings))
        if len(self._connections) >= CONNECTIONS_MAX:
            hint = f"a gateway serves {CONNECTIONS_MAX} connections; use smaller pools, or connect to another node"
            raise SqlError("53300", "sorry, too many clients already", hint=hint)
        pid = self._new_pid()
        engine = self._engine_of(client.user, database_id)
        rights = replace(self._rights_of(client.user), started_at=self._started_at, addresses=channel.addresses())
        if client.user is not None:
            logins = self._shared.logins
            logins.record_success(client.name, channel.host, database=client.database)
            rights = replace(rights, audit=ConnectionAudit(logins.audit, client.name, client.database, channel.host))
        session = PostgresSession(
            engine, client.name, client.database, int.from_bytes(pid), client.options, rights, settings
        )
        key = pid + os.urandom(KEY_BYTES - PID_BYTES)
        connection = self._connections[pid] = Connection(self._shared, channel, client, session, key)
        try:
            await connection.serve()
        finally:
            del self._connections[pid]

    async def _admit(self, user: User, database_id: int, database_name: str) -> None:
        """Check CONNECT and the connection limit. The caller must add the connection before it waits again."""
        gateway = self._shared.gateway
        rules = self._shared.logins.follower.rules
        await gateway.run(require_connect(gateway.database, rules, user, database_id, database_name))
        allowed = await gateway.run(connections_allowed(gateway.database, user, gateway.config.node))
        if allowed is not None and sum(each.user == user.number for each in self._connections.values()) >= allowed:
            raise SqlError("53300", f'too many connections for role "{user.name}"')

    def _rights_of(self, user: User | None) -> Backend:
        """Return the identity of a session, and the cluster-wide rights that it has at its login."""
        follower = self._shared.logins.follower
        if user is None:
            return Backend(rules=lambda: follower.rules)
        return Backend(
            user_number=user.number,
            is_admin=user.is_admin,
            can_write=user.writes_all_tables,
            role_id=0 if user.sql is None else user.sql.id,
            rules=lambda: follower.rules,
        )

    def _new_pid(self) -> bytes:
        while True:
            pid = self.siblings.random_pid(self._shared.gateway.config.node)
            if pid not in self._connections:
                return pid

    def _engine_of(self, user: User | None, database_id: int) -> PostgresEngine:
        """Return a user's engine. Its cached schema and its background work must not serve anyone else."""
        role_id = 0 if user is None or user.sql is None else user.sql.id
        key = (None if user is None else user.number, role_id, database_id)
        database = self._shared.gateway.database
        engine = self._engines.pop(key, None)
        if engine is None:
            engine = PostgresEngine(database.router, database_id)
            engine.workspace, engine.database.context.clock = self._workspace, database.context.clock
            engine.checks_privileges = bool(role_id)
            holds = engine.database.holds
            holds.name = "a PostgreSQL session" + ("" if user is None else f" of user {user.name}")
            holds.user = 0 if user is None or user.is_admin else user.number
        self._engines[key] = engine
        if len(self._engines) > ENGINES_MAX:
            del self._engines[next(iter(self._engines))]
        return engine
