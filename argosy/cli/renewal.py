"""Certificates of a running node: it is told what became of changed ones, and every day which ones end.

Does not own what is in the folder (node/certificates.py), nor that changed files are taken (node/tls.py).
Read next: argosy/cli/cert.py.
"""

from contextlib import suppress
from pathlib import Path
from typing import Any

from argosy.cli.cert import lateness
from node.certificates import read_certificates
from node.clock import wall_date
from node.errors import NodeError
from node.tls import Tls, stamp

FILES = ("ca.crt", "node.crt", "node.key")


class Renewal:
    """Looked through often. `log` has `info` and `warning`."""

    def __init__(self, folder: str, log: Any) -> None:
        self._folder = Path(folder)
        self._log = log
        self._seen = self._stamp()
        self._warned = wall_date(0).date()
        self._warn()

    def look(self) -> None:
        """Tell once whether changed files serve for the links that are made from now on; warn once a day."""
        if (today := wall_date(0).date()) != self._warned:
            self._warned = today
            self._warn()
        found = self._stamp()
        if found == self._seen:
            return
        self._seen = found
        try:
            Tls(self._folder, serves=True)
        except NodeError as error:  # maybe only some of them are written yet: the others change the stamp
            self._log.warning(f"the new certificates are not taken: {error}")
            return
        self._log.info(f"took new certificates from {self._folder}")
        self._warn()

    def _stamp(self) -> tuple[tuple[int, int], ...]:
        return stamp(self._folder / name for name in FILES)

    def _warn(self) -> None:
        """Without a valid certificate the node runs on with the links that stand, but makes no new one."""
        for name in ("ca.crt", "node.crt"):
            with suppress(NodeError):  # what is missing, or senseless, is told when it is needed
                for text in lateness(read_certificates(self._folder, name)):
                    self._log.warning(text)
