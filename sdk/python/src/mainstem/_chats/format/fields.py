"""The look at JSON whose form is not known."""

from typing import Any

# An entry, a message or an event, with the field names of the format.
Json = dict[str, Any]


def present(fields: Json) -> Json:
    """Returns the fields that are not None. The format omits the others."""
    return {key: value for key, value in fields.items() if value is not None}


def type_of(record: object) -> str:
    kind = record.get("type") if isinstance(record, dict) else None
    return kind if isinstance(kind, str) else ""


def pick(fields: Json, *keys: str) -> Json:
    return {key: fields[key] for key in keys if key in fields}
