"""Whole histories, with their transactions."""

import re
from dataclasses import replace

from tests.postgres_differential.histories.changes import Changes
from tests.postgres_differential.histories.code import Code
from tests.postgres_differential.histories.model import Dice, Step
from tests.postgres_differential.histories.schema import COMMON_OBJECTS, Schema
from tests.postgres_differential.histories.writes import Writes

STEPS_MIN = 20
ISOLATION_LEVELS = ("read committed", "read committed", "repeatable read", "serializable")


def generate(seed: int, looks_around: bool = True, isolation: str | None = None) -> list[Step]:
    """Return the history of a seed. Without `looks_around`, all effects of stored code commute."""
    return _Generator(seed, looks_around).history(isolation)


class _Generator:
    def __init__(self, seed: int, looks_around: bool) -> None:
        self._dice = Dice(seed)
        self._schema = Schema(self._dice)
        self._code = Code(self._dice, self._schema.tables, looks_around and self._dice.chance(0.6))
        self._writes = Writes(self._dice, self._schema.tables, self._code)
        self._changes = Changes(self._dice, self._schema, self._code)

    def history(self, isolation: str | None) -> list[Step]:
        dice = self._dice
        tables = self._schema.tables
        drawn_isolation = dice.choice(ISOLATION_LEVELS)
        setup = [f"SET default_transaction_isolation = '{isolation or drawn_isolation}'", *COMMON_OBJECTS]
        setup += map(self._schema.create_table, tables)
        setup += [self._schema.create_index(dice.choice(tables)) for _ in range(dice.randint(0, 3))]
        setup += map(self._writes.first_rows, tables)
        triggers = [self._code.create_trigger(dice.choice(tables)) for _ in range(dice.randint(0, 5))]
        steps: list[Step] = []
        while len(steps) < STEPS_MIN:
            steps += self._transaction() if dice.chance(0.15) else self._statements()
        used_names = set(re.findall(r"\w+", " ".join([*triggers, *(each.text for each in steps)])))
        setup += [text for name, text in self._code.functions.items() if name in used_names]
        return [Step(each, is_setup=True) for each in setup + triggers] + steps

    def _statements(self) -> list[Step]:
        if self._dice.chance(0.22):
            return list(map(Step, self._changes.statements()))
        return [self._writes.step()]

    def _transaction(self) -> list[Step]:
        dice = self._dice
        is_guarded = dice.chance(0.6)
        parts = [
            [replace(each, is_guarded=is_guarded) for each in self._statements()] for _ in range(dice.randint(2, 6))
        ]
        for mode in ("IMMEDIATE", "DEFERRED"):
            if dice.chance(0.3):
                parts.insert(dice.randrange(len(parts)), [Step(f"SET CONSTRAINTS ALL {mode}", is_guarded=is_guarded)])
        if dice.chance(0.5):
            start, end = sorted(dice.sample(range(len(parts) + 1), 2))
            parts.insert(end, [Step(dice.pick("ROLLBACK TO part", "ROLLBACK TO part", "RELEASE part"))])
            parts.insert(start, [Step("SAVEPOINT part")])
        ending = Step("COMMIT" if dice.chance(0.85) else "ROLLBACK")
        return [Step("BEGIN"), *(step for part in parts for step in part), ending]
