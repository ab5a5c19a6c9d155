"""Certificates of a running node: it is told what became of changed ones, and every day which ones end.

Does not own what is in the folder (node/transport/certificates.py), nor that changed files are taken (node/transport/tls.py).
Read next: argosy/cli/cert.py.
"""

from contextlib import suppress
from pathlib import Path
from typing import Any

from argosy.cli.cert import expiry_warnings
from argosy.node.base.clock import days_from_now
from argosy.node.base.errors import NodeError
from argosy.node.transport.certificates import read_certificates
from argosy.node.transport.tls import TlsContexts, file_signature

TLS_FILES = ("ca.crt", "node.crt", "node.key")


class CertificateMonitor:
    """Looked through often. `log` has `info` and `warning`."""

    def __init__(self, directory: str, log: Any) -> None:
        self._directory = Path(directory)
        self._log = log
        self._signature = self._read_signature()
        self._warned_on = days_from_now(0).date()
        self._warn_if_expiring()

    def poll(self) -> None:
        """Tell once whether changed files serve for the links that are made from now on; warn once a day."""
        if (today := days_from_now(0).date()) != self._warned_on:
            self._warned_on = today
            self._warn_if_expiring()
        signature = self._read_signature()
        if signature == self._signature:
            return
        self._signature = signature
        try:
            TlsContexts(self._directory, is_node=True)
        except NodeError as error:  # maybe only some of them are written yet: the others change the stamp
            self._log.warning(f"the new certificates are not taken: {error}")
            return
        self._log.info(f"took new certificates from {self._directory}")
        self._warn_if_expiring()

    def _read_signature(self) -> tuple[tuple[int, int], ...]:
        return file_signature(self._directory / name for name in TLS_FILES)

    def _warn_if_expiring(self) -> None:
        """Without a valid certificate the node runs on with the links that stand, but makes no new one."""
        for name in ("ca.crt", "node.crt"):
            with suppress(NodeError):  # what is missing, or senseless, is told when it is needed
                for text in expiry_warnings(read_certificates(self._directory, name)):
                    self._log.warning(text)
