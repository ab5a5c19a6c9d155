"""Patterns of statements from a grammar.

`<name>` stands for one of the forms of that name, and `<a|b>` for one of its words. With a digit, as in `<name1>`, the
choice is the same throughout the statement.
"""

import re
from random import Random

_SYMBOL = re.compile(r"<([a-z_]+)(\d?)>|<([^<>]*\|[^<>]*)>")


def derive(rng: Random, grammar: dict[str, list[str]], form: str) -> str:
    """Return `form` with all its symbols replaced."""
    chosen = {}

    def expand(symbol):
        name, number, words = symbol.groups()
        if words:
            return rng.choice(words.split("|"))
        if not number or symbol[0] not in chosen:
            chosen[symbol[0]] = _SYMBOL.sub(expand, rng.choice(grammar[name]))
        return chosen[symbol[0]]

    return _SYMBOL.sub(expand, form)
