"""Scenarios that run in a child process in which the kernel fails every fsync and fdatasync with EIO.

A durable write must fail there. If it succeeds, the code did not sync. This works only on Linux on x86-64 and ARM64;
tests check `supported`.
"""

import ctypes
import errno
import platform
import struct
import subprocess
import sys
from pathlib import Path
from queue import SimpleQueue

ROOT = Path(__file__).resolve().parents[3]
SYSCALLS = {"x86_64": (317, 74, 75), "aarch64": (277, 82, 83)}  # seccomp, fsync, fdatasync
supported = sys.platform == "linux" and platform.machine() in SYSCALLS


def fail_all_syncs() -> None:
    """Install a seccomp filter that makes fsync and fdatasync fail with EIO in every thread."""
    seccomp, fsync, fdatasync = SYSCALLS[platform.machine()]
    return_eio = 0x00050000 | errno.EIO  # SECCOMP_RET_ERRNO
    program = b"".join(
        struct.pack("HBBI", *each)
        for each in (
            (0x20, 0, 0, 0),  # Load the system call number.
            (0x15, 2, 0, fsync),
            (0x15, 1, 0, fdatasync),
            (0x06, 0, 0, 0x7FFF0000),  # SECCOMP_RET_ALLOW
            (0x06, 0, 0, return_eio),
        )
    )
    buffer = ctypes.create_string_buffer(program)
    sock_fprog = struct.pack("HxxxxxxP", len(program) // 8, ctypes.addressof(buffer))
    libc = ctypes.CDLL(None, use_errno=True)
    assert libc.prctl(38, 1, 0, 0, 0) == 0, "PR_SET_NO_NEW_PRIVS"
    # The flag applies the filter to all threads.
    assert libc.syscall(seccomp, 1, 1, sock_fprog) == 0, f"seccomp: {ctypes.get_errno()}"


def run_with_failing_fsync(scenario: str, path: Path) -> list[str]:
    """Run a scenario in a child process, and return the lines that it prints."""
    command = [sys.executable, "-m", "tests.node.support.failing_fsync", scenario, str(path)]
    return subprocess.run(command, cwd=ROOT, check=True, capture_output=True, text=True).stdout.splitlines()


def log_store_scenario(path: Path) -> None:
    from argosy.node.protocol.events import GroupRecord, LogRecord
    from argosy.node.storage.log.store import LogStore

    events: SimpleQueue[object] = SimpleQueue()
    log_store = LogStore(path, events.put)
    log_store.recover()
    log_store.submit(LogRecord(1, [GroupRecord(1, (1, 1, 0))]))
    print(events.get())
    fail_all_syncs()
    log_store.submit(LogRecord(2, [GroupRecord(1, (2, 1, 0))]))
    print(events.get())
    log_store.submit(LogRecord(3, [GroupRecord(1, (3, 1, 0))]))
    log_store.close()
    print(events.empty())


def writer_scenario(path: Path) -> None:
    from argosy.node.base.errors import DiskError
    from argosy.node.storage.state.writer_process import StateCommitter, WriterCommand

    committer = StateCommitter(path)
    print(committer.handle((WriterCommand.DESTROY, 1, 7, b"tombstone", None)))
    fail_all_syncs()
    for command in ((WriterCommand.ROWS, 2, (1,), (1,), (b"m",), b"\1", (b"kt",), (b"v",)), (WriterCommand.COMMIT, 3)):
        try:
            print(committer.handle(command))
        except DiskError as error:
            print(error)


def identity_scenario(path: Path) -> None:
    from argosy.node.base.errors import DirectoryError
    from argosy.node.storage.disk.data_dir import StoredIdentity, open_data_dir

    directory = open_data_dir(path)
    fail_all_syncs()
    try:
        directory.write_identity(StoredIdentity(b"c" * 16, 1, 1, b"", ""))
    except DirectoryError as error:
        print(error)
    print(directory.identity)


if __name__ == "__main__":
    scenarios = {"log_store": log_store_scenario, "writer": writer_scenario, "identity": identity_scenario}
    scenarios[sys.argv[1]](Path(sys.argv[2]))
