"""The program of a node process: the `argosy` command line, which here exits when its standard input closes.

Only the supervisor holds the other end of that pipe, so the kernel closes it even if the supervisor is killed.
"""

import os
import threading

from argosy.cli import main


def _exit_with_supervisor() -> None:
    os.read(0, 1)
    os._exit(1)  # Every acknowledged write is durable, so this loses nothing.


if __name__ == "__main__":
    threading.Thread(target=_exit_with_supervisor, daemon=True).start()
    main(prog_name="argosy")
