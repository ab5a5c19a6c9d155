"""The certificates that `argosy status` can see, and which of them end: the asker's own, and those that nodes show.

Owns the look at them. A node's is seen in the handshake of a link to it, so it is the one that serves, whatever lies in
its folder; its `ca.crt` is not seen. Does not own when an end is near (argosy/cli/cert.py). Read next: node/tls.py.
"""

from dataclasses import dataclass, replace
from typing import Any

from argosy import remote
from argosy.cli.cert import lateness
from argosy.cli.shown import named_text
from node.certificates import Certificate, read_certificates, read_shown

MEET_SECONDS = 2.0  # for all nodes together


@dataclass(frozen=True, slots=True)
class Seen:
    """The asker's certificates, and each node's: None where no link came about, as with one that has ended."""

    own: list[Certificate]
    nodes: dict[int, Certificate | None]

    def lines(self) -> list[str]:
        """For people: nothing while all of them last."""
        by_days: dict[int, tuple[Certificate, list[int]]] = {}
        for node, each in self.nodes.items():
            if each is not None:
                by_days.setdefault(each.days_left, (each, []))[1].append(node)
        theirs = [replace(each, file=f"{each.file} of {named_text('node', nodes)}") for each, nodes in by_days.values()]
        lines = lateness([*self.own, *theirs])
        if unseen := [node for node, each in self.nodes.items() if each is None]:
            lines.append(f"no certificate seen of {named_text('node', unseen)}: `argosy status --at ADDRESS` tells why")
        return lines

    def rows(self) -> list[dict[str, Any]]:
        """For programs: all of them; the asker's own have no node."""
        return [
            {"node": node, "file": each.file, "ends": each.ends, "days_left": each.days_left}
            if each is not None
            else {"node": node, "file": "node.crt", "ends": None, "days_left": None}
            for node, each in (*((None, each) for each in self.own), *self.nodes.items())
        ]


def see(tls_dir: str, addresses: dict[int, str]) -> Seen:
    """Read a client's folder, and dial these nodes with it."""
    own = [each for name in ("ca.crt", "client.crt") for each in read_certificates(tls_dir, name)]
    met = remote.meet(addresses, tls_dir, "client", MEET_SECONDS)
    shown = {hello.node: read_shown(certificate) for hello, certificate in met if certificate is not None}
    return Seen(own, {node: shown.get(node) for node in addresses})
