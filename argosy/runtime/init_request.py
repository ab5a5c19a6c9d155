"""The request of `argosy init`, which lets a node that waits to join create the cluster instead.

The request is a file in the data directory. Only someone with access to that directory can make it, and it is lost
together with the disk. The node writes the reason why it does not act yet into the file.

The node acts only after every address of `--join` has answered that it belongs to no cluster. A request that is
repeated after the loss of a disk therefore creates no second cluster, even while the other nodes are down. Two nodes
that ask at once refuse each other (node/transport/handshake.py), so at most one of them succeeds.
"""

import os
from collections import defaultdict
from collections.abc import Sequence
from contextlib import closing, suppress

from argosy.node.base.clock import Clock
from argosy.node.base.files import create_file, exists
from argosy.node.base.pinned_path import DataPath, pinned
from argosy.node.protocol.events import Disconnected, Hello
from argosy.node.transport.handshake import STARTING_MESSAGE
from argosy.node.transport.resolver import DnsResolver
from argosy.node.transport.transport import Transport

POLL_SECONDS = 0.01


class InitRequest:
    """The request file of one data directory."""

    def __init__(self, directory: DataPath) -> None:
        self._path = directory / "init"

    def submit(self) -> None:
        """Make the request. Raises `OSError`."""
        with pinned(self._path.parent) as directory:
            os.close(create_file(directory / self._path.name, os.O_WRONLY | os.O_TRUNC))
        os.chmod(self._path, 0o666)  # The node may run as another user. The directory itself is private.

    @property
    def is_pending(self) -> bool:
        """Whether the request has been made and not withdrawn."""
        return exists(self._path)

    def explain(self, reason: str) -> None:
        """Store why the node does not act on the request, unless it has been withdrawn."""
        with suppress(OSError), open(self._path, "r+", encoding="utf-8") as file:
            file.write(reason)
            file.truncate()

    def withdraw(self) -> str:
        """Remove the request, and return the node's last explanation, if any."""
        reason = ""
        with suppress(OSError):
            reason = self._path.read_bytes().decode("utf-8", "replace")
            os.unlink(self._path)
        return reason


def find_objection(seeds: Sequence[str], hello: Hello, listener: Transport) -> str:
    """Return why a new cluster must not be created, or an empty string if all seeds are nodes without a cluster.

    `hello` has the id of the new cluster. `listener` must answer with it meanwhile. One seed may be that listener.
    """
    clock, reasons = Clock(), defaultdict[int, list[str]](list)

    def record(_event: str, node: int = 0, why: str = "", **_facts: object) -> None:
        reasons[node].append(why)  # A name can lead to several endpoints, and each of them is tried.

    with (
        closing(DnsResolver()) as resolver,
        closing(Transport(lambda: hello, listener.tls, resolver, record)) as dialer,
    ):
        # A negative node id accepts any node, and identifies the dial. No node accepts this handshake.
        seed_by_node = {-1 - index: seed for index, seed in enumerate(seeds)}
        for node, seed in seed_by_node.items():
            dialer.dial(node, seed, clock.now())
        pending = set(seed_by_node)
        while pending:
            listener.poll(clock.now())
            pending -= {each.node for each in dialer.poll(clock.now(), POLL_SECONDS) if type(each) is Disconnected}
            dialer.flush(clock.now())
    return "; ".join(filter(None, [_objection(seed, reasons[node]) for node, seed in seed_by_node.items()]))


def _objection(seed: str, reasons: Sequence[str]) -> str:
    answers = [each.removeprefix("refused: ") for each in reasons if each.startswith("refused: ")]
    if not answers:
        return f"no node answers at {seed} ({reasons[-1]})"
    return next((f"{seed} has answered: {each}" for each in answers if each != STARTING_MESSAGE), "")
