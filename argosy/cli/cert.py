"""`argosy cert`: a cluster's own authority, certificates of nodes and clients, and when they end.

Owns the options and what is said. Does not own the form of certificates (node/transport/certificates.py). Imports are late, so
that `--help` is quick. Read next: node/transport/tls.py.
"""

import sys
from typing import Any

import click

from argosy.cli.support.cert_expiry import expiry_warnings
from argosy.cli.support.output import console, make_table, print_json
from argosy.node.transport.certificates import CertificateInfo, create_ca, create_certificate, read_certificates

DEFAULT_VALIDITY_DAYS = 3650

days_option = click.option(
    "--days", default=DEFAULT_VALIDITY_DAYS, show_default=True, type=click.IntRange(1, 36_500), help="Until it ends."
)
authority_option = click.option(
    "--authority", required=True, type=click.Path(exists=True, file_okay=False), help="Folder that `cert ca` made."
)
directory_argument = click.argument("folder", type=click.Path(file_okay=False))


@click.group("cert")
def cert_command() -> None:
    """Certificates for --tls-dir, signed by an authority of the cluster's own.

    \b
    argosy cert ca ./authority                              once; keep ca.key off the nodes
    argosy cert node ./node1-tls --authority ./authority    for `argosy start --tls-dir ./node1-tls`
    argosy cert client ./my-tls --authority ./authority     for whoever asks the cluster
    argosy cert show ./node1-tls                            what they are, and when they end
    """


@cert_command.command(short_help="Make an authority.")
@directory_argument
@days_option
def ca(folder: str, days: int) -> None:
    """Make an authority in FOLDER: ca.crt, which everybody gets, and ca.key, with which anybody can make nodes."""
    create_ca(folder, days)
    click.echo(f"made an authority in {folder}: keep ca.key off the nodes")


@cert_command.command(short_help="Make a node's certificate.")
@directory_argument
@authority_option
@days_option
def node(folder: str, authority: str, days: int) -> None:
    """Write node.crt, node.key and ca.crt into FOLDER, for `argosy start --tls-dir FOLDER`.

    Where there is a key, its certificate is renewed: a node that runs takes it at once.
    """
    _issue(folder, authority, days, "node")


@cert_command.command(short_help="Make a client's certificate.")
@directory_argument
@authority_option
@days_option
def client(folder: str, authority: str, days: int) -> None:
    """Write client.crt, client.key and ca.crt into FOLDER. Its holder may ask a cluster, and can never be a node.

    Where there is a key, its certificate is renewed.
    """
    _issue(folder, authority, days, "client")


def _issue(directory: str, ca_directory: str, days: int, name: str) -> None:
    created = create_certificate(ca_directory, directory, name, is_node=name == "node", days=days)
    cert_expiry, ca_expiry = (
        read_certificates(*place)[0].expires for place in ((directory, f"{name}.crt"), (ca_directory, "ca.crt"))
    )
    end = cert_expiry if cert_expiry <= ca_expiry else f"{ca_expiry}, as its authority does"
    if created:
        click.echo(f"wrote {name}.crt, {name}.key and ca.crt into {directory}; {name}.crt ends on {end}")
    else:
        click.echo(f"renewed {name}.crt in {directory}, for the key that is there; it ends on {end}")


@cert_command.command(short_help="What certificates are, and when they end.")
@directory_argument
@click.option("--json", "as_json", is_flag=True, help="Print JSON instead of a table.")
def show(folder: str, as_json: bool) -> None:
    """The certificates in FOLDER: for whom, and when they end. Exit code 1 if one has ended, or ends within 30 days."""
    certificates = read_certificates(folder)
    rows = [_certificate_json(each) for each in certificates]
    if as_json:
        print_json(rows)
    else:
        titles = ("file", "good for", "ends", "days left", "sha-256")
        console().print(make_table("", titles, [tuple(row.values()) for row in rows]))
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
    }
