"""A digest of the simulator's trace for fixed seeds: `python -m tests.simulator.fingerprint [DIRECTORY]`.

Run it before and after a refactoring. The digests cover the time, order and numbers of every message and fault, but no
words, so renaming leaves them unchanged. With DIRECTORY, the traces are saved there so that they can be compared.
"""

import hashlib
import re
import sys
from pathlib import Path

from tests.simulator.runner.trace import enable_trace
from tests.simulator.runs import RunConfig
from tests.simulator.workloads import WORKLOADS

FIRST_SEED = 100
SECONDS = 12.0
NUMBER = re.compile(r"\d+")


def main(directory: Path | None) -> None:
    for seed, workload in enumerate(WORKLOADS, FIRST_SEED):
        lines: list[str] = []
        simulation = RunConfig(seed, workload, SECONDS).create_simulation()
        enable_trace(simulation, lines.append)
        simulation.run()
        text = "\n".join(lines)
        digest = hashlib.sha256(" ".join(NUMBER.findall(text)).encode()).hexdigest()
        print(f"{workload:<10} seed {seed} {len(lines):>7} lines {digest[:16]}", flush=True)
        if directory is not None:
            directory.mkdir(parents=True, exist_ok=True)
            (directory / f"{workload}.txt").write_text(text + "\n", encoding="utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if sys.argv[1:] else None)
