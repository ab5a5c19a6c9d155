"""Configuration that a process keeps in memory, and that follows every change in the database.

The process reads a snapshot and then watches from its timestamp, so it misses no change. The changes of one transaction
arrive in one batch, so it never sees half of an update.
"""

import sys
import threading

import argosy

PREFIX = "config/"


class LiveConfig:
    """The current settings. Reading `values` needs no request and no lock."""

    def __init__(self, db: argosy.Database) -> None:
        with db.snapshot() as snapshot:
            self.values = dict(snapshot.scan(prefix=PREFIX))
        self.timestamp = snapshot.timestamp
        self.changed = threading.Condition()
        self.watch = db.watch(prefix=PREFIX, after=snapshot.timestamp)
        self.thread = threading.Thread(target=self.follow)
        self.thread.start()

    def follow(self) -> None:
        """Replace the settings after each batch, until the watch is closed."""
        for batch in self.watch:
            values = self.values | {change.key: change.value for change in batch.changes}
            with self.changed:
                self.values = {key: value for key, value in values.items() if value is not None}
                self.timestamp = batch.timestamp
                self.changed.notify_all()

    def wait_for(self, timestamp: int) -> None:
        """Wait until the settings include the commit at `timestamp`."""
        with self.changed:
            self.changed.wait_for(lambda: self.timestamp >= timestamp)

    def close(self) -> None:
        """Stop following."""
        self.watch.close()
        self.thread.join()


def set_limits(db: argosy.Database, low: int, high: int) -> int:
    """Change both limits together, and return the commit timestamp."""
    with db.transaction() as tx:
        tx[PREFIX + "low"], tx[PREFIX + "high"] = str(low), str(high)
    return tx.timestamp


def main(db: argosy.Database) -> None:
    """Change the settings twice, and show what the process sees."""
    set_limits(db, 1, 5)
    config = LiveConfig(db)
    try:
        for low, high in ((10, 50), (100, 500)):
            config.wait_for(set_limits(db, low, high))
            values = config.values
            seen = int(values[b"config/low"]), int(values[b"config/high"])
            print("limits:", *seen)
            assert seen == (low, high)
    finally:
        config.close()


if __name__ == "__main__":
    with argosy.connect(sys.argv[1]) if sys.argv[1:] else argosy.open(":memory:") as database:
        main(database)
