"""Steps, tables and the families of types.

Every value stands for a small number. A column keeps its family when its type changes, so a statement is valid whether
or not an earlier schema change has succeeded.
"""

from dataclasses import dataclass, field
from random import Random

TABLE_NAMES = ("t1", "t2", "t3")
FIRST_KEYS = 6  # Each table starts with the keys from 1 to this one.
LABELS = 40


@dataclass(frozen=True)
class Step:
    """A statement. `data` is the input of a COPY.

    A step that `is_guarded` runs under a savepoint, so that its transaction survives an error. The tables are not read
    after one that `is_setup`.
    """

    text: str
    data: str = ""
    is_guarded: bool = False
    is_setup: bool = False


@dataclass(frozen=True)
class Family:
    """Types that convert to each other, with the templates for a number's text and for conversions in SQL."""

    types: tuple[str, ...]
    spellings: tuple[str, ...]
    from_number: str
    to_number: str


NUMBER = Family(("int", "int", "bigint", "numeric(8,1)", "small"), ("{}",), "{}", "{}::int")
TEXT = Family(("char(4)", "char(6)", "varchar(6)", "text", "code"), ("k{}",), "('k' || {})", "substr({}, 2)::int")
ENUM = Family(("label",), ("k{}",), f"('k' || abs({{}}) % {LABELS})::label", "substr({}::text, 2)::int")
JSONB = Family(("jsonb",), ("{}", "{}.0"), "to_jsonb({})", "{}::numeric::int")


@dataclass
class Table:
    """A table with the key `id`, references `p` and `q`, numbers `a` and `b`, and a column `v` of any family.

    `z` is the second column of composite keys. `parents` maps `p` and `q` to the table itself or an earlier one.
    The lists hold the names of the objects that some step tries to create.
    """

    name: str
    families: dict[str, Family]
    parents: dict[str, str]
    has_generated_column: bool
    constraints: list[str] = field(default_factory=list)
    indexes: list[str] = field(default_factory=list)
    triggers: list[str] = field(default_factory=list)

    def number(self, column: str, row: str = "") -> str:
        """Return the expression for the number that a column's value stands for."""
        return self.families[column].to_number.format(f"{row or self.name}.{column}")

    def value(self, column: str, number: str) -> str:
        """Return the expression for the value of a column that stands for a number."""
        return self.families[column].from_number.format(f"({number})")


class Dice(Random):
    """The random choices of one history."""

    names_given = 0

    def chance(self, probability: float) -> bool:
        return self.random() < probability

    def pick(self, *options):
        return self.choice(options)

    def maybe(self, probability: float, text: str) -> str:
        return text if self.chance(probability) else ""

    def key(self) -> int:
        return self.randint(1, FIRST_KEYS)

    def spell(self, family: Family, number: int) -> str:
        return self.choice(family.spellings).format(number)

    def literal(self, family: Family, number: int) -> str:
        return str(number) if family is NUMBER else f"'{self.spell(family, number)}'"

    def new_name(self, prefix: str, names: list[str]) -> str:
        """Return an unused name, and add it to `names`."""
        self.names_given += 1
        names.append(f"{prefix}{self.names_given}")
        return names[-1]
