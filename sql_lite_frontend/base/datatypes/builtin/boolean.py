"""BOOLEAN, whose values are `bool`."""

import struct

from argosy.sql.base.datatypes.definition import CatalogEntry, Conversion, Conversions, DataType, Mode
from argosy.sql.base.datatypes.keys import FALSE, TRUE
from argosy.sql.base.text_formats.numbers import SPACE, invalid_input
from argosy.sql.base.types import Type

_BOOLEAN_LITERALS = dict.fromkeys(("true", "t", "1", "yes", "y", "on"), True) | dict.fromkeys(
    ("false", "f", "0", "no", "n", "off"), False
)
_BOOLEANS = {
    word[:length]: value
    for value, words in ((True, ("true", "yes", "on", "1")), (False, ("false", "no", "off", "0")))
    for word in words
    for length in range(2 if word[0] == "o" else 1, len(word) + 1)
}


class Boolean(DataType):
    """BOOLEAN."""

    storage = Type.BOOLEAN
    catalog = CatalogEntry(16, "bool", 1000, 1, "Bcp", "boolean")
    names = "BOOLEAN, BOOL"
    value_class, struct_code, filler = bool, "?", False
    casts_to = (Type.INTEGER, Type.ANY)
    key = staticmethod(lambda value: TRUE if value else FALSE)
    parse = staticmethod(lambda text: _BOOLEAN_LITERALS[text.strip().lower()])
    show = staticmethod(lambda value: "true" if value else "false")
    convert = staticmethod(bool)
    write = staticmethod(lambda value: "t" if value else "f")
    send = staticmethod(struct.Struct("?").pack)
    receive = staticmethod(lambda data: struct.unpack("?", data)[0])

    def read(self, text: str) -> bool:
        value = _BOOLEANS.get(text.strip(SPACE).lower())
        if value is None:
            raise invalid_input("boolean", text)
        return value

    def conversions(self) -> Conversions:
        return {
            ("int4", "bool"): Conversion(Mode.EXPLICIT, bool),
            ("bool", "int4"): Conversion(Mode.EXPLICIT, int),
            **{("bool", each): Conversion(Mode.ASSIGNMENT, self.show) for each in ("text", "varchar", "bpchar")},
        }


BOOLEAN = Boolean()
