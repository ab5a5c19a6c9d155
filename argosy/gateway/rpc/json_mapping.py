"""The JSON form of protobuf messages: bytes in base64, 64-bit integers as strings, and defaults left out.

Unknown fields must be ignored. With that option, protobuf's own `json_format` also ignores an unknown enum name, and it
skips the invalid characters of base64. A mistyped comparison or key would then silently become another one.
"""

import re
from base64 import b64decode, b64encode
from functools import cache
from typing import Any, Final

from google.protobuf.descriptor import FieldDescriptor

DEPTH_MAX: Final = 100  # as in the binary form
_INTEGER: Final = re.compile(r"-?[0-9]{1,20}")
_TO_STANDARD: Final = str.maketrans("-_", "+/", "\r\n")  # The URL alphabet and line breaks are allowed.


def to_json(message: Any) -> dict[str, Any]:
    """Return the JSON value of a message, with the declared field names."""
    return {
        field.name: [_dump(field, each) for each in value] if field.is_repeated else _dump(field, value)
        for field, value in message.ListFields()
    }


def _dump(field: Any, value: Any) -> Any:
    match field.type:
        case FieldDescriptor.TYPE_MESSAGE:
            return to_json(value)
        case FieldDescriptor.TYPE_BYTES:
            return b64encode(value).decode()
        case FieldDescriptor.TYPE_INT64 | FieldDescriptor.TYPE_UINT64:
            return str(value)
        case FieldDescriptor.TYPE_ENUM:
            return field.enum_type.values_by_number[value].name
    return value


@cache
def _fields_by_name(descriptor: Any) -> dict[str, Any]:
    return {name: field for field in descriptor.fields for name in (field.json_name, field.name)}


def merge_json(message: Any, document: Any, depth: int = 0) -> None:
    """Set a message's fields from a JSON value, with declared or camel-case names. Raises ValueError."""
    if type(document) is not dict or depth > DEPTH_MAX:
        raise ValueError(f"{message.DESCRIPTOR.name} must be a JSON object, nested at most {DEPTH_MAX} deep")
    fields = _fields_by_name(message.DESCRIPTOR)
    message.SetInParent()
    for name, value in document.items():
        if (field := fields.get(name)) is None or value is None:
            continue
        if field.is_repeated:
            if type(value) is not list:
                raise ValueError(f"the field {name} must be a list")
            items = getattr(message, field.name)
            for each in value:
                if field.message_type is None:
                    items.append(_load(field, each))
                else:
                    merge_json(items.add(), each, depth + 1)
        elif field.message_type is None:
            setattr(message, field.name, _load(field, value))
        else:
            merge_json(getattr(message, field.name), value, depth + 1)


def _load(field: Any, value: Any) -> Any:
    kind = type(value)
    match field.type:
        case FieldDescriptor.TYPE_BYTES if kind is str:
            text = value.translate(_TO_STANDARD)
            try:
                return b64decode(text + "=" * (-len(text) % 4), validate=True)
            except ValueError as error:
                raise ValueError(f"illegal base64 data in the field {field.name}") from error
        case FieldDescriptor.TYPE_INT64 | FieldDescriptor.TYPE_UINT64:
            if kind is int or (kind is str and _INTEGER.fullmatch(value)) or (kind is float and value.is_integer()):
                return int(value)
        case FieldDescriptor.TYPE_ENUM if kind is str and value.isascii() and value in field.enum_type.values_by_name:
            return field.enum_type.values_by_name[value].number
        case FieldDescriptor.TYPE_ENUM if kind is int:
            return value
        case FieldDescriptor.TYPE_BOOL if kind is bool:
            return value
        case FieldDescriptor.TYPE_STRING if kind is str:
            return value
    raise ValueError(f"invalid value for the field {field.name}")
