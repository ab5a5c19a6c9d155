"""A real process that is stopped past its lease in the middle of a guarded transaction cannot commit."""

import signal
import subprocess
import sys

import argosy
from tests.argosy.runtime.remote_support import address_of

HOLDER = """
import sys
import argosy

with argosy.connect(sys.argv[1]) as db, db.lease(ttl=2) as lease, db.lock("job", lease=lease) as lock:
    try:
        with db.transaction() as tx:
            tx.guard(lock)
            tx["stale"] = "written"
            print(lock.token, flush=True)
            sys.stdin.readline()
            print("held:", lock.held)
    except argosy.LockLost:
        print("refused")
"""


def test_write_of_a_stopped_holder_is_refused(tmp_path):
    with argosy.open(tmp_path / "data", listen="127.0.0.1:0") as db:
        command = [sys.executable, "-c", HOLDER, address_of(db)]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as holder:
            try:
                token = int(holder.stdout.readline())
                holder.send_signal(signal.SIGSTOP)
                # Nothing touches the holder's key meanwhile, so only the guard can stop its write.
                with db.lock("job", timeout=120) as lock:
                    assert lock.token > token
                    holder.send_signal(signal.SIGCONT)
                    assert holder.communicate("go on\n")[0] == "held: False\nrefused\n"
                    assert lock.held
            finally:
                holder.kill()
        assert "stale" not in db
