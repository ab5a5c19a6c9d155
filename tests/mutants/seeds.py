"""The seed that last found each mutant. It is tried first, and usually finds the mutant again."""

import json

from tests.mutants.mutant import ROOT

FIRST_SEED = 1000
SEEDS_FILE = "tests/mutants/seeds.json"


def load() -> dict[str, int]:
    """Return the seed for each mutant's name. The seed also determines the workload."""
    return json.loads((ROOT / SEEDS_FILE).read_text())


def save(seeds: dict[str, int]) -> None:
    """Store the seeds that would not be tried first anyway."""
    later = {name: seed for name, seed in seeds.items() if seed != FIRST_SEED}
    (ROOT / SEEDS_FILE).write_text(json.dumps(later, indent=1, sort_keys=True) + "\n")
