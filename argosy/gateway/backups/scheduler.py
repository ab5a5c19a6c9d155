"""The schedule of backups. The destination itself says when the last one was taken, so the cluster stores nothing."""

import shlex
from collections.abc import Callable
from contextlib import suppress
from typing import Final

from argosy.api.sync import Database
from argosy.backup.create import BackupOptions, ChainEnded, backup_job, release_foreign_holds
from argosy.backup.encryption import read_passphrase
from argosy.backup.jobs import ignore_progress, run_job
from argosy.backup.manifest import BackupError, BackupInfo, Manifest
from argosy.backup.repository import Repository
from argosy.backup.storage.base import file_errors, skipping_damage
from argosy.gateway.base.config import BackupSchedule
from argosy.gateway.base.log import Log
from argosy.node.base.errors import ArgosyError
from argosy.node.base.terminal import escape_control_chars
from argosy.txn.gc.holds import HOLD_SECONDS_MAX
from argosy.txn.recipes.names import BACKUP_LOCK

RETRY_SECONDS: Final = 15.0  # after the first failure; it doubles up to the interval
HISTORY_MARGIN_SECONDS: Final = 3_600
CLOCK_SKEW_SECONDS: Final = 300.0  # The clocks of the nodes may differ by this much without an error.


class Scheduler:
    """One node's part in the schedule. The nodes take turns through a lock, and the first one takes the backup."""

    def __init__(self, schedule: BackupSchedule, log: Log, wall_clock: Callable[[], float]) -> None:
        self._schedule, self._log, self._wall_clock = schedule, log, wall_clock
        self._retry_seconds = RETRY_SECONDS
        self.last_time = 0.0  # of the newest backup that the destination is known to hold
        self.failures = 0

    def step(self, db: Database) -> float:
        """Take a backup if one is due. Returns the seconds until the next step."""
        try:
            self._read_chain(db)  # The newest backup may be recent, or of another cluster.
            if self._seconds_left() <= 0:
                with db.lock(BACKUP_LOCK):
                    chain = self._read_chain(db)
                    if self._seconds_left() <= 0:
                        self._back_up(db, chain)
        except ArgosyError as error:
            pause = min(self._retry_seconds, self._schedule.interval)
            self.failures, self._retry_seconds = self.failures + 1, 2 * pause
            self._log.error("the scheduled backup has failed", why=str(error), retry_seconds=pause)
            return pause
        self._retry_seconds = RETRY_SECONDS
        return max(0.0, min(self._seconds_left(), self._schedule.interval))

    def _seconds_left(self) -> float:
        return self.last_time + self._schedule.interval - self._wall_clock()

    def _read_chain(self, db: Database) -> list[Manifest]:
        """Return the newest chain, or nothing if there is none that could be restored. This sets `last_time`."""
        repository, chain = Repository(self._schedule.destination, self._passphrase()), list[Manifest]()
        with file_errors("read", repository.storage.path()):
            numbers = repository.storage.numbers() if repository.storage.has("") else []
        newest = next(repository.intact_manifests(), None) if numbers else None
        # Otherwise an empty cluster that replaces a lost one would bury the backups that it is meant to restore.
        if newest is not None and newest.cluster_id != db._core.router.cluster.hex():
            run_job(release_foreign_holds(db._core, repository), db.runner.run)
            file = self._schedule.passphrase_file
            options = ["--passphrase-file", escape_control_chars(file)] if file else []
            raise BackupError(
                f"the last backup in {repository.name} is of cluster {newest.cluster_id}; use another destination, "
                f"or take this cluster's first backup there with "
                f"`{shlex.join(['argosy', 'backup', repository.name, '--full', *options])}`"
            )
        with skipping_damage():
            chain = repository.chain(numbers[-1]) if numbers else []
        self.last_time = chain[-1].time if chain and not self._is_from_the_future(chain) else 0.0
        return chain

    def _is_from_the_future(self, chain: list[Manifest]) -> bool:
        """Return whether this node's clock, or that of a backup, is wrong. The schedule must not wait for that time."""
        return any(each.time > self._wall_clock() + CLOCK_SKEW_SECONDS for each in chain)

    def _passphrase(self) -> bytes | None:
        with file_errors("read", path := self._schedule.passphrase_file):
            return None if path is None else read_passphrase(path)

    def _back_up(self, db: Database, chain: list[Manifest]) -> None:
        schedule, info = self._schedule, None
        history = min(2 * schedule.interval + HISTORY_MARGIN_SECONDS, HOLD_SECONDS_MAX)

        def back_up(full: bool) -> BackupInfo:
            options = BackupOptions(
                full=full,
                keep_history=history,
                throttle=True,
                progress=ignore_progress,
                passphrase=self._passphrase(),
                retain=schedule.retain,
                gap_max=history,
            )
            return run_job(backup_job(db._core, schedule.destination, options), db.runner.run)

        if self._is_from_the_future(chain):
            self.failures += 1
            self._log.error(
                "a backup is dated in the future, so a new chain begins; check the clocks of all nodes",
                seconds_ahead=round(max(each.time for each in chain) - self._wall_clock()),
            )
        elif chain and self._wall_clock() < chain[0].time + schedule.full_interval:
            with suppress(ChainEnded):
                info = back_up(full=False)
        info = info or back_up(full=True)
        self.last_time = info.time.timestamp()
        self._log.info("the scheduled backup is complete", backup=info.number, full=info.base is None, bytes=info.size)
