"""A lock holder that is paused past its lease, and whose write is then refused.

The program starts itself as a second process. That process takes the lock, begins a guarded transaction, and is stopped
with SIGSTOP, as a long garbage collection or a suspended virtual machine would stop it.
"""

import signal
import subprocess
import sys
import tempfile
from contextlib import AbstractContextManager

import argosy


def hold(db: argosy.Database) -> None:
    """Take the lock, and commit a write after a line arrives on standard input."""
    try:
        with db.lease(ttl=2) as lease, db.lock("report", lease=lease) as lock, db.transaction() as tx:
            tx.guard(lock)  # This succeeds: the lock is still held.
            tx["report"] = "from the paused holder"
            print(lock.token, flush=True)
            sys.stdin.readline()
        print("committed")
    except argosy.LockLost:
        print("refused")


def main(db: argosy.Database, target: str) -> None:
    """Pause the holder, take over its lock, and let it continue."""
    command = [sys.executable, __file__, target, "--holder"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
        assert holder.stdout is not None
        old_token = int(holder.stdout.readline())
        holder.send_signal(signal.SIGSTOP)
        print("the holder is paused")
        try:
            with db.lock("report") as lock, db.transaction() as tx:  # This waits for the holder's lease to expire.
                tx.guard(lock)
                tx["report"] = "from the new holder"
        finally:
            holder.send_signal(signal.SIGCONT)
        assert lock.token > old_token
        print("another process got the lock, with a higher token")
        outcome = holder.communicate("go on\n")[0].strip()
    print("the paused holder's write was", outcome)
    print("report:", db["report"].decode())
    assert (outcome, db["report"]) == ("refused", b"from the new holder")


def open_target(target: str) -> AbstractContextManager[argosy.Database]:
    """Connect to the address of a cluster, or open a directory that other processes can open too."""
    return argosy.open(target, shared=True) if "/" in target else argosy.connect(target)


if __name__ == "__main__":
    if "--holder" in sys.argv:
        with open_target(sys.argv[1]) as database:
            hold(database)
    else:
        with tempfile.TemporaryDirectory() as directory:
            where = sys.argv[1] if sys.argv[1:] else directory
            with open_target(where) as database:
                main(database, where)
