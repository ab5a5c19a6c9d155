"""PostgreSQL's wording of the engine's common errors."""

import re

# The engine raises these errors in many places, with the same few forms. Each maps to PostgreSQL's form.
_WORDINGS = {
    "42P01": (
        (r"(?:table|view|sequence) (.+) does not exist", r'relation "\1" does not exist'),
        (r"(.+) is not a table or alias in this statement", r'missing FROM-clause entry for table "\1"'),
    ),
    "42P07": ((r"(?:table|view|sequence|index) (.+) already exists", r'relation "\1" already exists'),),
    "42701": ((r"column (.+) of (.+) already exists", r'column "\1" of relation "\2" already exists'),),
    "42703": (
        (r"column (.+) named in (.+) does not exist(.*)", r'column "\1" named in \2 does not exist\3'),
        (r"column (.+) does not exist in table (.+)", r'column "\1" of relation "\2" does not exist'),
        (r"column (.+) of (.+) does not exist", r'column "\1" of relation "\2" does not exist'),
        (r"column ([^.]+) does not exist", r'column "\1" does not exist'),
    ),
    "42704": (
        (r"(index|constraint) (\S+) does not exist", r'\1 "\2" does not exist'),
        (r"table (.+) has no constraint (.+)", r'constraint "\2" of relation "\1" does not exist'),
    ),
}
_REWORDED_CHARS_MAX = 400


def reworded(state: str, message: str) -> str:
    """Return a message in PostgreSQL's form, if it has one of the known forms."""
    if '"' in message or len(message) > _REWORDED_CHARS_MAX:
        return message
    matches = ((re.fullmatch(pattern, message), form) for pattern, form in _WORDINGS.get(state, ()))
    return next((match.expand(form) for match, form in matches if match), message)
