"""The table of the parts and fields of a user message, and the check of a new one.

It equals the table in sdk/user-messages.json. What the table lacks belongs to the application, and stays.
"""

import re
from collections.abc import Collection
from dataclasses import dataclass
from typing import Any, Literal

from ....errors import InvalidRequestError
from ..fields import Json
from .file_urls import base64_of, data_url_of, is_permitted_url, length_of

# "text:N" is a string of at most N characters, "=A" the string A, and "@A" the rule A in "named". "url" is the URL of a
# file. A "removed" field is left out, and a "refused" one makes its object invalid. A list has alternatives. An object
# has fields: "?" marks the optional ones, and "*" stands for all others.
#
# parts        the parts of the AI SDK that a model gets
# otherParts   the content of AG-UI, OpenAI and Anthropic
# ignoredParts the parts of the AI SDK that no converter reads in a user message
# removedParts with these, a browser would control Pydantic AI
# answerParts  the context of the store refuses these, as tabs would take them for the model's
TABLE: Json = {
    "limits": {"depth": 200, "parts": 1000},
    "message": {"id": "text:1024", "role": "=user", "metadata?": "json", "parts": "json"},
    "parts": {
        "text": {
            "text": "text",
            "state?": ["=streaming", "=done"],
            "providerMetadata?": "@providerMetadata",
            "provider_metadata?": "removed",
            "citations?": "json",
            "cache_control?": "@cache",
        },
        "file": {
            "url": "url",
            "mediaType?": "text:255",
            "filename?": "text:1024",
            "providerMetadata?": "@providerMetadata",
            "provider_metadata?": "removed",
            "providerReference?": "removed",
        },
        "data-*": {"id?": "text:1024", "data?": "json"},
    },
    "otherParts": {
        "image": "@media",
        "audio": "@media",
        "video": "@media",
        "document": "@media",
        "binary": {"mimeType?": "text:255", "url?": "url", "data?": "base64", "filename?": "text:1024"},
        "file": {"file": {"file_id?": "refused", "file_data": "url", "filename?": "text:1024"}, "file_id?": "refused"},
        "image_url": {"image_url?": "@link"},
        "audio_url": {"audio_url?": "@link"},
        "video_url": {"video_url?": "@link"},
        "input_audio": {"input_audio": {"data": "base64", "format": "text:16"}},
        "input_text": {"text": "text"},
        "input_image": {"file_id?": "refused", "image_url": "url"},
        "input_file": {"file_id?": "refused", "file_data?": "url", "file_url?": "url", "filename?": "text:1024"},
        "container_upload": {"file_id?": "refused"},
    },
    "ignoredParts": ["custom", "source-document", "source-url", "step-start"],
    "removedParts": [
        "data-capability-load-delta",
        "data-compaction",
        "data-model-settings-delta",
        "data-tool-availability-delta",
    ],
    "answerParts": ["tool-*", "dynamic-tool", "reasoning", "reasoning-file", "steering-message"],
    "named": {
        "cache": {"type": "=ephemeral", "ttl?": ["=5m", "=1h"]},
        "detail": ["=auto", "=low", "=high", "=original"],
        "media": {
            "source?": [
                {"type": "=data", "value": "base64", "mimeType": "text:255"},
                {"type": "=url", "value": "url", "url?": "url", "mimeType?": "text:255"},
                {"type": "=base64", "data": "base64", "media_type": "text:255", "value?": "refused"},
                {"type": "=text", "data": "text", "media_type": "=text/plain", "value?": "refused"},
                {"type": "=url", "url": "url", "value?": "refused"},
                {"type?": "refused", "value?": "refused"},
                "text",
            ],
            "url?": "url",
            "file_id?": "refused",
            "source_type?": ["=base64", "=text", "=url"],
            "metadata?": "@pydantic",
        },
        "providerMetadata": {
            "anthropic?": {
                "cacheControl?": "@cache",
                "citations?": {"enabled": "boolean"},
                "title?": "text:1024",
                "context?": "text",
            },
            "bedrock?": {
                "cachePoint?": {"type": "=default", "ttl?": ["=5m", "=1h"]},
                "citations?": {"enabled": "boolean"},
            },
            "openai?": {"imageDetail?": "@detail"},
            "openrouter?": {"cacheControl?": "@cache"},
            "openaiCompatible?": {
                "type?": "removed",
                "role?": "removed",
                "content?": "removed",
                "text?": "removed",
                "file?": "removed",
                "image_url?": "removed",
                "video_url?": "removed",
            },
            "pydantic_ai?": "@pydantic",
            "*": {},
        },
        "link": ["url", {"url": "url"}],
        "pydantic": {
            "file_id?": "removed",
            "force_download?": "removed",
            "vendor_metadata?": {},
            "filename?": "text:1024",
        },
    },
}

_SURROGATE = re.compile("[\ud800-\udfff]")


@dataclass(frozen=True)
class Flaw:
    """The reason for which a value does not fit its rule."""

    kind: Literal["invalid", "unpermitted"]
    field: str = ""


def check_user_message(
    message: Json, file_urls: Collection[str] | None, *, is_revision: bool = False, trusts_browser: bool = False
) -> None:
    """Raises an error if a message that a browser has sent last is a user message that does not fit the table."""
    if message["role"] != "user":
        return
    if len(message["parts"]) > TABLE["limits"]["parts"]:
        raise InvalidRequestError(f"The user message has too many parts. Send at most {TABLE['limits']['parts']}.")
    # A browser that supplies the context can also send whole answers.
    if not trusts_browser:
        check_answer_parts(message)
    for part in message["parts"]:
        flaw = read_part(part, file_urls, is_strict=True)
        if not isinstance(flaw, Flaw):
            continue
        if flaw.kind == "invalid":
            cause = f"A part of the user message has an invalid {flaw.field}."
            raise InvalidRequestError(f"{cause} Send its type, such as a string, within its limit.")
        # An edit or a regeneration repeats the files of a stored message.
        if flaw.kind == "unpermitted" and not is_revision:
            cause = "A file of the message has a URL that is not permitted."
            raise InvalidRequestError(f"{cause} Attach the file itself, or list the URL in file_urls.")


def check_answer_parts(message: Json) -> None:
    """Raises an error if a user message has a part that only a model makes."""
    if message["role"] == "user" and any(map(_is_of_answer, message["parts"])):
        cause = "The user message has a part of an answer, such as a tool call."
        raise InvalidRequestError(f"{cause} Send text, files and data.")


def check_own_message(message: Json) -> None:
    """Raises an error if a user message of the server has a part on which each later model would fail."""
    check_answer_parts(message)
    for part in message["parts"] if message["role"] == "user" else ():
        for field in {"text": ("text",), "file": ("url", "mediaType")}.get(part["type"], ()):
            if not isinstance(part.get(field, ""), str):
                raise InvalidRequestError(f"A part of the user message has an invalid {field}. Send a string.")


def read_part(part: Json, file_urls: Collection[str] | None, *, is_strict: bool) -> Json | Flaw | None:
    """Returns a part as a chat stores it, or None if it is removed.

    With `is_strict`, an invalid optional field is a flaw. Otherwise, it is left out.
    """
    kind = part["type"]
    if kind in TABLE["removedParts"]:
        return None
    key = "data-*" if kind.startswith("data-") else kind
    is_other = key not in TABLE["parts"] or (kind == "file" and "file" in part and "url" not in part)
    if not (rule := TABLE["otherParts" if is_other else "parts"].get(key)):
        return part
    fields: Json | Flaw = _read(part, rule, file_urls, is_strict)
    return fields


def well_formed(text: str) -> str:
    """Replaces each half of a surrogate pair that stands alone. The clients of providers cannot encode it."""
    if text.isascii() or not _SURROGATE.search(text):
        return text
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def _is_of_answer(part: Json) -> bool:
    kind = part["type"]
    return "toolCallId" in part or ("tool-*" if kind.startswith("tool-") else kind) in TABLE["answerParts"]


# Returns a value as a chat stores it, or its flaw.
def _read(value: Any, rule: Any, file_urls: Collection[str] | None, is_strict: bool) -> Any:
    if isinstance(rule, list):
        results = [_read(value, one, file_urls, is_strict) for one in rule]
        return min(results, key=lambda one: 1 + (one.kind == "invalid") if isinstance(one, Flaw) else 0)
    if isinstance(rule, dict):
        return _read_fields(value, rule, file_urls, is_strict) if isinstance(value, dict) else Flaw("invalid")
    if rule.startswith("@"):
        return _read(value, TABLE["named"][rule[1:]], file_urls, is_strict)
    if rule == "json" or (rule == "boolean" and isinstance(value, bool)):
        return value
    if not isinstance(value, str):
        return Flaw("invalid")
    if rule == "base64":
        return Flaw("invalid") if (data := base64_of(value)) is None else data
    if rule == "url" and value.startswith("data:"):
        return data_url_of(well_formed(value)) or Flaw("invalid")
    if rule == "url":
        return value if is_permitted_url(value, file_urls) else Flaw("unpermitted")
    name, _, length_max = rule.partition(":")
    fits = (not length_max or length_of(value) <= int(length_max)) if name == "text" else rule == f"={value}"
    return well_formed(value) if fits else Flaw("invalid")


def _read_fields(fields: Json, rules: Json, file_urls: Collection[str] | None, is_strict: bool) -> Json | Flaw:
    result, named = {**fields}, {key: rule for key, rule in rules.items() if key != "*"}
    others = {f"{field}?": rules["*"] for field in fields} if "*" in rules else {}
    for key, rule in (others | named).items():
        field = key.removesuffix("?")
        is_absent = field not in fields or (fields[field] is None and rule != "json")
        if rule == "removed" or (field != key and is_absent):
            result.pop(field, None)
            continue
        # Providers and applications add values to metadata over time, so it causes no refusal.
        is_checked = is_strict and not field.lower().endswith("metadata")
        value = _read(fields.get(field), rule, file_urls, is_checked)
        if not isinstance(value, Flaw):
            result[field] = value
        elif field == key or is_checked or rule == "refused" or value.kind != "invalid":
            return Flaw(value.kind, field)
        else:
            del result[field]
    return result
