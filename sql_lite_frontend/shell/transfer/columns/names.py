"""Column names for the fields of a header, and their matching to the columns of an existing table."""

import re
import unicodedata
from collections import Counter
from collections.abc import Container, Sequence
from functools import lru_cache
from itertools import count

from argosy.sql.base.limits import NAME_BYTES_MAX
from argosy.sql.base.types import Type
from argosy.sql.storage.catalog import Table

LINE_COLUMN = "line"  # The key column that is added if no column of the file qualifies.
FIELD_CHARS_MAX = 2_000  # The middle of a longer field is ignored.
SYMBOL_WORDS = {"#": "number", "%": "percent", "+": "plus", "-": "minus", "<": "lt", ">": "gt", "=": "eq"}


def normalize_name(field: str) -> str:
    """Turn a header field into a SQL identifier. Returns an empty string if the field has no usable characters.

    Combining marks are kept, because they are the vowels of Indic scripts and the accents of decomposed text.
    """
    return _fit(re.sub(r"\W+", _keep_marks, _fold(field)).strip("_"))


def column_names(fields: Sequence[str]) -> list[str]:
    """Return a distinct name for each field.

    Fields that normalize to the same name keep their underscores and spell out their symbols, as in `price_euro`. If
    they are still equal they are numbered. Different fields get the same names in any order, so that a second file with
    its columns in another order fills the same columns.
    """
    names = [normalize_name(each) or f"column{number}" for number, each in enumerate(fields, 1)]
    uses = Counter(names)
    names = [name if uses[name] == 1 else _spelled_name(each) or name for each, name in zip(fields, names, strict=True)]
    reserved, taken = set(names), set[str]()
    for position in sorted(range(len(names)), key=lambda each: (fields[each] != names[each], fields[each])):
        if (name := names[position]) in taken:
            names[position] = next(each for number in count(2) if (each := _fit(f"{name}_{number}")) not in reserved)
            reserved.add(names[position])
        taken.add(name)
    return names


def find_column(field: str, names: Sequence[str]) -> str | None:
    """Return the one of `names` that a field stands for, ignoring case and word separators, or None."""
    if not names or not field:
        return None
    # The last spelling is the one that tables have if they were created by a release that dropped combining marks.
    without_marks = _fit(re.sub(r"\W+", "_", field.strip().lower()[:FIELD_CHARS_MAX]).strip("_"))
    for spelling in (field, _spelled_name(field), normalize_name(field), without_marks):
        if spelling in names:
            return spelling
    loose = loose_name(field)
    matches = [each for each in names if loose_name(each) == loose]
    return matches[0] if loose and len(matches) == 1 else None


def match_columns(fields: Sequence[str], names: Sequence[str]) -> list[str | None]:
    """Return the one of `names` for each field, or None. This finds the names that `column_names` gave the fields."""
    matches: list[str | None] = []
    for field, name in zip(fields, column_names(fields), strict=True):
        exact = field in names and fields.count(field) == 1
        renamed = name != normalize_name(field) and name in names
        matches.append(name if renamed and not exact else find_column(field, names))
    return matches


@lru_cache(maxsize=1024)
def loose_name(field: str) -> str:
    """Return a form in which `firstName`, `First name` and `first_name` are equal."""
    return normalize_name(field).replace("_", "")


def name_words(field: str) -> list[str]:
    """Return the words of a field in lower case. A capital letter after a small one starts a word."""
    return re.findall(r"[^_]+", normalize_name(re.sub(r"(?<=[a-z])(?=[A-Z])", " ", field)))


def is_line_column(table: Table, column: str) -> bool:
    """Return whether `column` is the line number key that is added for a file without a unique column."""
    is_key = table.column_names(table.primary_key) == column
    return column.rstrip("_") == LINE_COLUMN and is_key and table.columns[table.primary_key[0]].type is Type.INTEGER


def unused_name(preferred: str, taken: Container[str]) -> str:
    """Return `preferred`, with as many underscores appended as it needs to be new."""
    return preferred if preferred not in taken else unused_name(f"{preferred}_", taken)


def _fold(field: str) -> str:
    if len(field) > FIELD_CHARS_MAX:
        field = field[: FIELD_CHARS_MAX // 2] + field[-FIELD_CHARS_MAX // 2 :]
    return unicodedata.normalize("NFC", field.strip().lower())


def _keep_marks(match: "re.Match[str]") -> str:
    """Replace a run of non-word characters by `_`, except for the marks that belong to the letter before it."""
    run, kept = match[0], 0
    while match.start() and kept < len(run) and unicodedata.category(run[kept]).startswith("M"):
        kept += 1
    return run[:kept] + "_" * (kept < len(run))


def _spelled_name(field: str) -> str:
    text = re.sub(r"(?<=\w)-(?=\w)", " ", _fold(field))
    name = normalize_name("".join(map(_spell, text)))
    prefix, suffix = text[: len(text) - len(text.lstrip("_"))], text[len(text.rstrip("_")) :]
    return name and _fit(prefix + name + suffix)


def _spell(character: str) -> str:
    word = SYMBOL_WORDS.get(character, "")
    if not word and unicodedata.category(character).startswith("S"):
        word = unicodedata.name(character, "").removesuffix(" SIGN")
    return f" {word} " if word else character


def _fit(name: str) -> str:
    """Shorten a name to the limit. It keeps its start and its end, because survey questions may differ in either."""
    encoded = (f"_{name}" if name[:1].isdigit() else name).encode(errors="ignore")
    half = NAME_BYTES_MAX // 2
    return (encoded if len(encoded) <= NAME_BYTES_MAX else encoded[:half] + encoded[-half:]).decode(errors="ignore")
