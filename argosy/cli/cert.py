"""The command `argosy cert`, which creates the cluster's certificate authority (CA) and its certificates."""

import os
import sys
from contextlib import suppress
from typing import Any

import click

from argosy.cli.support.cert_expiry import expiry_warnings
from argosy.cli.support.options import WholeTimeSpan
from argosy.cli.support.output import console, make_table, print_json
from argosy.node.base.errors import NodeError
from argosy.node.base.permissions import USER_NAME_RULE, is_user_name
from argosy.node.base.terminal import escape_control_chars
from argosy.node.transport.certificates import CertificateInfo, create_ca, create_certificate, read_certificates

DEFAULT_VALIDITY_DAYS = 3650

days_option = click.option(
    "--days",
    default=DEFAULT_VALIDITY_DAYS,
    show_default=True,
    type=WholeTimeSpan(1, 36_500, unit="d"),
    help="Make the certificate valid for this many days.",
)
authority_option = click.option(
    "--authority",
    required=True,
    type=click.Path(exists=True, file_okay=False),
    help="Sign with the CA in this directory, created by `argosy cert ca`.",
)
directory_argument = click.argument("folder", type=click.Path(file_okay=False))


@click.group("cert")
def cert_command() -> None:
    """Create, renew and show the certificates for --tls-dir.

    The certificates are signed by the cluster's own certificate authority (CA).

    \b
    Create the CA once, then a certificate for each node and each client:
      argosy cert ca ./authority
      argosy cert node ./node1-tls --authority ./authority
      argosy cert client ./my-tls --authority ./authority
      argosy cert show ./node1-tls
    """


@cert_command.command(short_help="Create a certificate authority.")
@directory_argument
@days_option
def ca(folder: str, days: int) -> None:
    """Create a certificate authority in FOLDER, as ca.crt and ca.key.

    Every node and client gets ca.crt. Keep ca.key off the nodes, because its holder can add nodes to the cluster.
    """
    create_ca(folder, days)
    click.echo(f"created a certificate authority in {folder}; keep ca.key off the nodes")


@cert_command.command(short_help="Create or renew a node certificate.")
@directory_argument
@authority_option
@days_option
@click.option(
    "--host",
    "hosts",
    multiple=True,
    help="Let HTTPS clients accept the certificate for this host name or IP address; can be repeated.",
)
def node(folder: str, authority: str, days: int, hosts: tuple[str, ...]) -> None:
    """Write node.crt, node.key and ca.crt to FOLDER, for `argosy start --tls-dir FOLDER`.

    If FOLDER already has a key, its certificate is renewed, by default for the same hosts. A running node picks it up
    without a restart. A renewal by another CA also replaces the key.
    """
    with suppress(NodeError):  # There is no earlier certificate.
        hosts = hosts or read_certificates(folder, "node.crt")[0].hosts
    _issue(folder, authority, days, "node", hosts=hosts)


@cert_command.command(short_help="Create or renew a client certificate.")
@directory_argument
@authority_option
@days_option
@click.option("--user", metavar="NAME", help="Name this user in the certificate, for access control.")
def client(folder: str, authority: str, days: int, user: str | None) -> None:
    """Write client.crt, client.key and ca.crt to FOLDER.

    The certificate cannot be used to run a node. It permits all reads, writes and operator commands until `argosy auth
    enable`, and then what the roles of its user permit. Without --user, that user is "client". If FOLDER already has a
    key, its certificate is renewed, by default for the same user. A renewal by another CA also replaces the key.
    """
    if user is None:
        with suppress(NodeError):  # There is no earlier certificate.
            user = read_certificates(folder, "client.crt")[0].user
    elif not is_user_name(user):
        raise click.BadParameter(f"a user name must have {USER_NAME_RULE}", param_hint="--user")
    _issue(folder, authority, days, "client", user or "")


def _issue(
    directory: str, ca_directory: str, days: int, name: str, user: str = "", hosts: tuple[str, ...] = ()
) -> None:
    had_key = os.path.exists(os.path.join(directory, f"{name}.key"))
    created = create_certificate(ca_directory, directory, name, name == "node", days, user, hosts)
    cert_expiry, ca_expiry = (
        read_certificates(*location)[0].expires for location in ((directory, f"{name}.crt"), (ca_directory, "ca.crt"))
    )
    expiry = cert_expiry if cert_expiry <= ca_expiry else f"{ca_expiry}, when its CA expires"
    if created and had_key:
        click.echo(f"renewed {name}.crt in {directory} with a new {name}.key for the new CA; it expires on {expiry}")
    elif created:
        click.echo(f"wrote {name}.crt, {name}.key and ca.crt to {directory}; {name}.crt expires on {expiry}")
    else:
        click.echo(f"renewed {name}.crt in {directory} with the existing key; it expires on {expiry}")


@cert_command.command(short_help="Show certificates and their expiry dates.")
@directory_argument
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def show(folder: str, as_json: bool) -> None:
    """Show the purpose and expiry date of each certificate in FOLDER.

    The exit status is 1 if a certificate has expired or expires within 30 days.
    """
    certificates = read_certificates(folder)
    rows = [_certificate_json(each) for each in certificates]
    if as_json:
        print_json(rows)
    else:
        titles: tuple[str, ...] = ("file", "purpose", "expires", "days left", "sha-256", "user")
        titles = titles if any(each.user for each in certificates) else titles[:-1]
        console().print(make_table("", titles, [tuple(row.values())[: len(titles)] for row in rows]))
        for each in certificates:
            if each.user:
                click.echo(escape_control_chars(f"{each.file} has the key id {each.key_id}"))
            if each.hosts:
                click.echo(escape_control_chars(f"{each.file} is valid for {', '.join(each.hosts)}"))
    warnings = expiry_warnings(certificates)
    for text in warnings:
        click.echo(text, err=True)
    sys.exit(1 if warnings else 0)


def _certificate_json(certificate: CertificateInfo) -> dict[str, Any]:
    return {
        "file": certificate.file,
        "good_for": certificate.purpose,
        "ends": certificate.expires,
        "days_left": certificate.days_left,
        "sha256": certificate.fingerprint,
        "user": certificate.user,
        "hosts": list(certificate.hosts),
    }
