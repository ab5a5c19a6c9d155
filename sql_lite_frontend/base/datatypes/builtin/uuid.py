"""UUID, whose values are `uuid.UUID`."""

import re
from operator import attrgetter
from uuid import UUID

from argosy.sql.base.datatypes.definition import CatalogEntry, DataType
from argosy.sql.base.datatypes.keys import encode_blob
from argosy.sql.base.text_formats.numbers import invalid_input
from argosy.sql.base.types import Type

_FORMAT = re.compile(r"(?:[0-9a-fA-F]{4}-?){7}[0-9a-fA-F]{4}|\{(?:[0-9a-fA-F]{4}-?){7}[0-9a-fA-F]{4}\}")


class Uuid(DataType):
    """UUID."""

    storage = Type("UUID")
    catalog = CatalogEntry(2950, "uuid", 2951, 16, "Ucp")
    names = "UUID, GUID, UNIQUEIDENTIFIER"
    value_class = UUID
    filler = UUID(int=0)
    encode = send = staticmethod(attrgetter("bytes"))
    decode = receive = staticmethod(lambda data: UUID(bytes=data))
    key = staticmethod(lambda value: encode_blob(value.bytes))
    accepts = "text"
    literal = "{type} '{text}'"
    format_hint = "use 32 hexadecimal digits, as in a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"

    def parse(self, text: str) -> UUID:
        return UUID(text.strip() if _FORMAT.fullmatch(text.strip()) else "")

    def read(self, text: str) -> UUID:
        if not _FORMAT.fullmatch(text):
            raise invalid_input("uuid", text)
        return UUID(text)
