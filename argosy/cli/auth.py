"""The command `argosy auth`, which manages users and their roles, and turns access control on and off."""

import glob
import os
import re
import sys
from collections.abc import Callable
from contextlib import AbstractContextManager
from functools import partial, wraps
from pathlib import Path
from typing import Any

import click

from argosy.cli.support import notation, output
from argosy.cli.support.admin_client import AdminSession
from argosy.cli.support.options import WholeTimeSpan, cluster_options
from argosy.node.base.permissions import USER_NAME_RULE, is_user_name
from argosy.node.drivers.blocking import BlockingDriver
from argosy.ranges.placement.protocol.access import KEY_ID, VALID_SECONDS, VALID_SECONDS_MAX, AccessRules, Grant, User
from argosy.ranges.placement.protocol.admin import ListNodes, NodeStatus
from argosy.ranges.placement.protocol.messages import GetTimestamps
from argosy.runtime import remote
from argosy.txn.access import editing
from argosy.txn.access.passwords import PASSWORD_BYTES_MAX, SALT_BYTES, derive_verifier
lazy from argosy.node.transport.certificates import read_certificates

ROLES = click.Choice(("admin", "write", "read"))
PROBE_SECONDS = 2.0
SILENT_MILLISECONDS = 5_000  # A node without a heartbeat for this long may not learn of a change.
Command = Callable[..., None]


def _check_name(_context: click.Context, _parameter: click.Parameter, name: str) -> str:
    if not is_user_name(name):
        raise click.BadParameter(f"a user name must have {USER_NAME_RULE}")
    return name


name_argument = click.argument("name", callback=_check_name)
password_stdin_option = click.option(
    "--password-stdin", is_flag=True, help="Read the password from the first line of standard input."
)


def role_options(command: Command) -> Command:
    """Add --prefix and --sql to a command, and pass them together with its `role` as the parameter `grants`."""

    @click.option(
        "--prefix",
        "prefixes",
        multiple=True,
        metavar="PREFIX",
        help="Limit the role to keys, and names of locks and queues, that start with this. Can be repeated.",
    )
    @click.option("--sql", is_flag=True, help="Limit the role to SQL.")
    @notation.text_option
    @wraps(command)
    def with_grants(
        *arguments: Any, role: Any, prefixes: tuple[str, ...], sql: bool, text: bool | None, **options: Any
    ) -> None:
        if role is None and (prefixes or sql):
            raise click.UsageError("--prefix and --sql limit a role; add --role read or --role write")
        try:
            grants = [
                Grant(role, "prefix", notation.parse(prefix, "PREFIX", text)) for prefix in dict.fromkeys(prefixes)
            ]
            grants += [Grant(role, "sql")] if sql else []
            for grant in grants:
                grant.check()
        except ValueError as error:
            raise click.UsageError(f"invalid role: {error}") from error
        command(*arguments, grants=tuple(grants or ([] if role is None else [Grant(role)])), **options)

    return with_grants


@click.group("auth")
def auth_command() -> None:
    """Manage users and their roles, and turn access control on or off.

    A client is the user that its certificate names, or logs in at the gateway with a password. These commands also
    accept a node's --tls-dir or --data, which need no role.

    \b
    Create an admin, and enable access control with that admin's certificate:
      argosy cert client ./root-tls --authority ./authority --user root
      argosy auth user add root --role admin --tls-dir ./root-tls
      argosy auth user add shop --role write --prefix shop/ --tls-dir ./root-tls
      argosy auth enable --tls-dir ./root-tls
    """


@auth_command.command()
@cluster_options
def status(session: AdminSession) -> None:
    """Show whether access control is on, and list the users."""
    with _connect(session) as (connection, driver):
        _require_answer(connection, driver)
        rules = driver.run(editing.read_rules(connection.core.router, remote.ADMIN_TIMEOUT_SECONDS))
    if session.as_json:
        revoked = {"revoked_keys": list(rules.revoked_keys)} if rules.revoked_keys else {}
        max_age = {"max_age_seconds": rules.max_age} if rules.max_age else {}
        gateway_only = {"gateway_only": True} if rules.checked_at == "gateways" else {}
        users = [_user_json(user) for user in rules.users]
        output.print_json({"enabled": rules.enabled, "users": users, **revoked, **max_age, **gateway_only})
        return
    click.echo(f"access control is {'enabled' if rules.enabled else 'disabled'}")
    rows = [
        (user.name, ", ".join(map(str, user.grants)) or "none", "yes" if user.verifier else "no")
        for user in rules.users
    ]
    if rows:
        output.console().print(output.make_table("", ("user", "roles", "password"), rows))
    if rules.max_age:
        click.echo(_describe_max_age(rules.max_age))
    if rules.checked_at == "gateways":
        click.echo("nodes may serve without TLS, and then only the gateways check users (--gateway-only)")
    for key_id in rules.revoked_keys:
        click.echo(f"the certificates with the key id {key_id} are revoked")


@auth_command.command(short_help="Make the nodes enforce the roles.")
@click.option("--gateway-only", is_flag=True, help="Accept that a cluster without TLS checks only gateway logins.")
@click.option("--force", is_flag=True, help="Do it even if a node is not responding.")
@cluster_options
def enable(session: AdminSession, gateway_only: bool, force: bool) -> None:
    """Make the nodes enforce the roles, also on open connections.

    With a client certificate, its user must be an admin. Certificates that were made without --user are the user
    "client", and are refused unless you add that user.
    """
    with _connect(session) as (connection, driver):
        listing = driver.run(connection.admin_request(ListNodes(), remote.ADMIN_TIMEOUT_SECONDS))
    nodes: list[NodeStatus] = [each for each in listing.nodes if each.state != "removed"]
    silent = [each.node for each in nodes if each.dead or each.silent_milliseconds > SILENT_MILLISECONDS]
    if silent and not force:
        raise click.ClickException(
            f"no heartbeat comes from {output.format_ids('node', silent)}. A node that is running but cut off may keep "
            "serving without checks until it is reached again; bring it back, or stop it and pass --force"
        )
    if not gateway_only and _lacks_tls(session, nodes):
        raise click.ClickException(
            "this cluster does not use TLS, so anyone who reaches a node's port has full access. Start the nodes with "
            "--tls-dir, or pass --gateway-only to require passwords only at the gateway"
        )

    def edit(rules: AccessRules) -> AccessRules:
        return editing.set_enabled(True, editing.set_gateway_only(gateway_only, rules))

    rules = _change(session, edit, "enabled access control")
    if gateway_only and not any(user.is_admin and user.verifier for user in rules.users):
        click.echo("no admin has a password for the console; set one with `argosy auth user password`", err=True)


@auth_command.command(short_help="Stop enforcing the roles.")
@cluster_options
def disable(session: AdminSession) -> None:
    """Give every client certificate full access again. The users are kept, and still apply on the PostgreSQL port."""
    _change(session, partial(editing.set_enabled, False), "disabled access control")


@auth_command.command("max-age", short_help="Set how long nodes serve by unconfirmed rules.")
@click.argument("seconds", type=WholeTimeSpan(int(VALID_SECONDS), int(VALID_SECONDS_MAX)))
@cluster_options
def max_age_command(session: AdminSession, seconds: int) -> None:
    """Let nodes serve clients for SECONDS without the placement driver. The default is 10.

    A removed user, a revoked role or a revoked certificate then keeps its access for as long, on a node that is cut
    off from the placement driver.
    """
    _change(session, partial(editing.set_max_age, seconds), _describe_max_age(seconds))


def _describe_max_age(seconds: int) -> str:
    return f"nodes serve for {seconds} s without the placement driver, and a revocation can take as long"


@auth_command.command(short_help="Give a role to a user.")
@name_argument
@click.argument("role", type=ROLES)
@role_options
@cluster_options
def grant(session: AdminSession, name: str, grants: tuple[Grant, ...]) -> None:
    """Give a role to the user NAME. Without --prefix or --sql, it applies to all data."""
    _change(session, partial(editing.grant_roles, name, grants), f"granted {', '.join(map(str, grants))} to {name}")


@auth_command.command(short_help="Take a role from a user.")
@name_argument
@click.argument("role", type=ROLES)
@role_options
@cluster_options
def revoke(session: AdminSession, name: str, grants: tuple[Grant, ...]) -> None:
    """Take a role from the user NAME. Give it with the same --prefix or --sql as when it was granted."""
    _change(session, partial(editing.revoke_roles, name, grants), f"revoked {', '.join(map(str, grants))} from {name}")


@auth_command.command("revoke-cert", short_help="Refuse a client certificate.")
@click.argument("certificate")
@click.option("--undo", is_flag=True, help="Accept the certificate again.")
@cluster_options
def revoke_certificate(session: AdminSession, certificate: str, undo: bool) -> None:
    """Refuse every client certificate that has the key of CERTIFICATE, also on open connections.

    CERTIFICATE is a file, a directory with client.crt, or a key id from `argosy cert show`.
    """
    key_id = certificate if re.fullmatch(KEY_ID, certificate) else _key_id(Path(certificate))
    own = Path(session.tls_dir or "", "client.crt")
    if not undo and session.tls_dir is not None and own.exists() and _key_id(own) == key_id:
        raise click.ClickException("this command is using that certificate; connect with another one to revoke it")
    done = f"{'reinstated' if undo else 'revoked'} the certificates with the key id {key_id}"
    _change(session, partial(editing.set_revoked, key_id, not undo), done)


def _key_id(path: Path) -> str:
    file = path / "client.crt" if path.is_dir() else path
    if not file.is_file():
        raise click.UsageError(f"{file} cannot be read; give a client certificate, or a key id from `argosy cert show`")
    certificate = read_certificates(file.parent, glob.escape(file.name))[0]
    if not certificate.user:
        raise click.UsageError(f"{file} is not a client certificate, and only those can be revoked")
    return certificate.key_id


@auth_command.group("user")
def user_group() -> None:
    """Add and remove users, and set their passwords."""


@user_group.command(short_help="Add a user.")
@name_argument
@click.option("--role", type=ROLES, help="Give the user this role.")
@role_options
@click.option("--password", "prompt", is_flag=True, help="Ask for a password, for logins at the gateway.")
@password_stdin_option
@cluster_options
def add(session: AdminSession, name: str, grants: tuple[Grant, ...], prompt: bool, password_stdin: bool) -> None:
    """Add the user NAME. It connects with a certificate from `argosy cert client --user NAME`, or with a password."""
    verifier = _read_verifier(password_stdin) if prompt or password_stdin else ""
    _change(session, partial(editing.add_user, name, grants, verifier), f"added user {name}")


@user_group.command(short_help="Remove a user.")
@name_argument
@cluster_options
def remove(session: AdminSession, name: str) -> None:
    """Remove the user NAME. Its open connections and watches lose access too."""
    _change(session, partial(editing.remove_user, name), f"removed user {name}")


@user_group.command(short_help="Set or remove a user's password.")
@name_argument
@password_stdin_option
@click.option("--remove", "clear", is_flag=True, help="Remove the password, so that only a certificate works.")
@cluster_options
def password(session: AdminSession, name: str, password_stdin: bool, clear: bool) -> None:
    """Ask for a new password of the user NAME. The cluster gets only a SCRAM-SHA-256 verifier of it."""
    if clear and password_stdin:
        raise click.UsageError("--remove cannot be combined with --password-stdin")
    edit = partial(editing.set_verifier, name, "" if clear else _read_verifier(password_stdin))
    _change(session, edit, f"{'removed' if clear else 'set'} the password of {name}")


def _read_verifier(from_stdin: bool) -> str:
    if from_stdin:
        secret = sys.stdin.buffer.readline(PASSWORD_BYTES_MAX + 3).removesuffix(b"\n").removesuffix(b"\r")
    elif sys.stdin.isatty():
        secret = os.fsencode(click.prompt("Password", hide_input=True, confirmation_prompt=True, err=True))
    else:
        raise click.UsageError("there is no terminal to ask for the password; pipe it in with --password-stdin")
    if not 0 < len(secret) <= PASSWORD_BYTES_MAX:
        raise click.ClickException(f"a password must have 1 to {PASSWORD_BYTES_MAX} bytes")
    return derive_verifier(secret, os.urandom(SALT_BYTES)).to_text()


def _connect(session: AdminSession) -> AbstractContextManager[tuple[remote.ClusterConnection, BlockingDriver]]:
    """Connect with the client certificate, or with a node's if the directory has only that."""
    tls_dir = session.tls_dir
    if tls_dir is not None and not Path(tls_dir, "client.crt").exists() and Path(tls_dir, "node.crt").exists():
        return remote.open_connection(session.address, tls_dir, "node")
    return session.connect()


def _require_answer(connection: remote.ClusterConnection, driver: BlockingDriver) -> None:
    """Fail with the connection's own explanation if the cluster cannot be reached."""
    driver.run(connection.admin_request(GetTimestamps(1), remote.ADMIN_TIMEOUT_SECONDS))


def _change(session: AdminSession, edit: editing.Edit, done: str) -> AccessRules:
    with _connect(session) as (connection, driver):
        _require_answer(connection, driver)
        rules = driver.run(editing.change_rules(connection.core.router, edit, remote.ADMIN_TIMEOUT_SECONDS))
    session.print_done(done)
    return rules


def _lacks_tls(session: AdminSession, nodes: list[NodeStatus]) -> bool:
    if session.data is None:
        return session.tls_dir is None
    return bool(remote.probe_nodes({each.node: each.address for each in nodes}, None, "", PROBE_SECONDS))


def _user_json(user: User) -> dict[str, Any]:
    roles = [
        {
            "role": each.role,
            "scope": each.scope,
            "prefix": notation.format_key(each.prefix) if each.scope == "prefix" else None,
        }
        for each in user.grants
    ]
    return {"name": user.name, "roles": roles, "has_password": bool(user.verifier)}
