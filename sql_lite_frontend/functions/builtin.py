"""The functions and operators with fixed signatures that Argosy's dialect has. PostgreSQL's has some of them too."""

from argosy.sql.base.dialect import Dialect
from argosy.sql.functions import exact, scalar
from argosy.sql.functions.library import json_values, numbers, patterns, templates, text, time_input, times
from argosy.sql.functions.registry import overloads_by_name

# Among overloads that fit a call equally well, the first one is chosen.
_TOPICS = (exact, scalar, json_values, numbers, patterns, templates, text, time_input, times)
FUNCTIONS = tuple(each for topic in _TOPICS for each in topic.FUNCTIONS)
OVERLOADS = overloads_by_name(Dialect.ARGOSY, FUNCTIONS)
INTERNAL_FUNCTIONS = tuple(name for name, overloads in OVERLOADS.items() if overloads[0].function.internal)
