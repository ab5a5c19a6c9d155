"""The number of a backup's versions that a restore does not write, which its count of rows leaves out."""

from contextlib import ExitStack

from argosy.backup.merge import Attachments, Sorter
from argosy.backup.scope import ATTACHMENTS
from argosy.backup.storage.base import file_errors
from argosy.ranges.base.keys import COORDINATION_SPACE, ETCD_SPACE
from argosy.txn.evaluation.export import Version


class UnrestoredRows:
    """Counts attachment rows, the locks, claims and registrations that they attach, and etcd's compacted revision."""

    def __init__(self, resources: ExitStack) -> None:
        self._count = 0
        self._keys, self._attachments = Sorter(resources), Attachments(resources)  # of the coordination key space

    def add(self, versions: tuple[Version, ...]) -> None:
        """Look at a page of a data file."""
        spaces = (COORDINATION_SPACE, ETCD_SPACE)
        if not versions or versions[-1][0] < min(spaces) or versions[0][0][:1] > max(spaces):
            return
        start, end = ATTACHMENTS
        with file_errors("write", "a temporary file"):
            for key, commit_ts, value in versions:
                if start <= key < end or key == ETCD_SPACE:
                    self._count += 1
                    if key != ETCD_SPACE and value and value.startswith(COORDINATION_SPACE):
                        self._attachments.add((value, commit_ts, b""))
                elif key.startswith(COORDINATION_SPACE):
                    self._keys.add((key, commit_ts, None))

    def total(self) -> int:
        """Return the count, once all pages have been added."""
        with file_errors("read", "a temporary file"):
            return self._count + sum(self._attachments.find(each) is not None for each in self._keys.by_key())
