"""The further checks without Linux's interfaces: directories with long paths, `--data`, and a quiet server."""

import subprocess
import sys

import argosy
from tests.hosts.checks import expect

COMMAND = (sys.executable, "-m", "argosy")


def run():
    expect(sys.platform, "darwin")
    for path in ("short", "long" * 40):
        with argosy.open(path) as owner, argosy.open(path, shared=True) as other:
            owner["key"] = "value"
            expect(subprocess.check_output([*COMMAND, "get", "--data", path, "key"]).strip(), b"value")
            owner.close()
            expect(other["key"], b"value")
    start = [*COMMAND, "start", "--data=server", "--listen=127.0.0.1:0"]
    with subprocess.Popen(start, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as server:
        expect(any("serving" in line for line in server.stdout), True)
        subprocess.run([*COMMAND, "put", "--data=server", "key", "value"], capture_output=True, check=False)
        server.terminate()
        expect([line for line in server.stdout if "warning" in line], [])
    expect(server.returncode, 0)
