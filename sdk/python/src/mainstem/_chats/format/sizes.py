"""The limits of a chat in bytes, and the size that they count. docs/limits.md lists them."""

import json

from ...errors import InvalidRequestError
from .fields import Json
from .large.garbage import LARGE_BYTES
from .large.parsing import exceeds_memory
from .options import Options
from .request import ChatRequest

# An object or a list needs at least this much memory, although two characters can write it.
_CONTAINER_BYTES = 32
_STRING_BYTES = 16
_ESCAPED_BRACKETS = rb"\u007b", rb"\u007B", rb"\u005b", rb"\u005B"

# A tab that sends all its messages cannot have more, because the handler of JavaScript would refuse its body.
_DEFAULT_PAGE_BYTES = 32 * 2**20
# A message of useChat can have several photos as data URLs.
_DEFAULT_MESSAGE_BYTES = 64 * 2**20
# A body may have this number of objects and lists, however low its limit is. They need about 16 MiB.
_FEW_CONTAINERS = 2**18
# A parsed body may need this multiple of its limit, or of 8 MiB. A text needs at most four times its bytes.
_MEMORY_FACTOR = 6
_FEW_BYTES = 8 * 2**20

# Unlike `encode`, it takes each number that a reader has decoded.
_encoder = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=str, skipkeys=True)


def page_bytes_of(options: Options) -> int:
    """Returns the limit for a page that a tab gets, and for the messages that wait."""
    return options.max_context_bytes or _DEFAULT_PAGE_BYTES


def check_message_size(request: ChatRequest, options: Options) -> None:
    """Raises if the last message of a request is too large. An answer that a tab continues can exceed the context."""
    resume, last = request.resume, request.messages[-1:]
    if resume and resume.user_message and resume.ends_with_user_message:
        last = [resume.user_message]
    limits = [(one, options.max_context_bytes if one["role"] == "user" else None) for one in last]
    for value, limit in [*limits, ([request.results, resume and resume.entries], None)]:
        if size_of(value) > (bytes_max := limit or _DEFAULT_MESSAGE_BYTES):
            raise _too_large(f"The message has more than {bytes_max} bytes. Send less text or smaller files.")


def takes_more(steps: list[Json], more: object, options: Options) -> bool:
    """Reports whether an answer has room for more from a browser. Each request could otherwise add a whole body."""
    of_browser = [step for step in steps if step["type"] == "results" or step.get("replaces")]
    return not options.max_context_bytes or size_of([of_browser, more]) <= options.max_context_bytes


def check_results_size(steps: list[Json], results: list[Json], options: Options) -> None:
    """Raises unless an answer has room for these results of tools."""
    if results and not takes_more(steps, results, options):
        limit = options.max_context_bytes
        raise _too_large(f"The results of tools in this answer have more than {limit} bytes. Send a new message.")


def check_containers(body: bytes, bytes_max: int) -> None:
    """Raises if a body within its limit would need many times this memory after it is parsed."""
    count_max = max(_FEW_CONTAINERS, bytes_max // _CONTAINER_BYTES)
    # The output of a tool can be a text of JSON, which is parsed too.
    if _containers_in(body) + sum(map(body.count, _ESCAPED_BRACKETS)) > count_max:
        raise _too_large(f"The request has more than {count_max} objects and lists. Send less data.")
    if _strings_in(body) > (strings_max := count_max * _CONTAINER_BYTES // _STRING_BYTES):
        raise _too_large(f"The request has more than {strings_max} strings. Send less data.")


def check_memory(body: bytes, value: object, options: Options) -> None:
    """Raises if a parsed body needs too much memory. Small objects need far more of it than in JavaScript."""
    bytes_max = _MEMORY_FACTOR * max(options.max_body_bytes, _FEW_BYTES)
    if options.max_context_bytes and len(body) >= LARGE_BYTES and exceeds_memory(value, bytes_max):
        raise _too_large(f"The values of the request need more than {bytes_max} bytes of memory. Send fewer.")


def size_of(value: object) -> int:
    """Returns the bytes of a value as JSON, but at least 32 for each object and list, and 16 for each string."""
    return size_of_json(json_for_size(value))


def size_in_turns(data: bytes) -> int:
    """Returns the size with which JSON takes turns with other large requests: at least half of its memory."""
    return max(size_of_json(data), memory_of_json(data) // 2)


def size_of_json(data: bytes) -> int:
    return max(len(data), _containers_in(data) * _CONTAINER_BYTES, _strings_in(data) * _STRING_BYTES)


def memory_of_json(data: bytes) -> int:
    """Returns an estimate of the memory that JSON needs after it is parsed."""
    return _text_bytes_of(data) + (data.count(b",") + _containers_in(data)) * _CONTAINER_BYTES


def json_for_size(value: object) -> bytes:
    try:
        return _encoder.encode(value).encode(errors="backslashreplace")
    except (ValueError, RecursionError):
        # No reader of a chat can use such a value, and a size must not hide the error that says so.
        return b""


# Python gives each character of a text the bytes of its widest one. Only those with four bytes begin with these values.
def _text_bytes_of(data: bytes) -> int:
    return len(data) * (1 if data.isascii() else 4 if any(first in data for first in range(0xF0, 0xF5)) else 2)


def _too_large(text: str) -> InvalidRequestError:
    return InvalidRequestError(text, reason="BODY_TOO_LARGE")


# Counts the objects and lists in JSON without parsing it. A bracket within a string counts too.
def _containers_in(data: bytes) -> int:
    return data.count(b"{") + data.count(b"[")


# Counts the strings in JSON, with the keys, by the quotes that follow no backslash.
def _strings_in(data: bytes) -> int:
    return (data.count(b'"') - data.count(b'\\"')) // 2


def size_in_prompt(data: bytes, media_type: str) -> int:
    """Returns the size with which a file counts for a model.

    A provider gets a text as JSON, in which a control character has six bytes. Such a text counts like a file whose
    Base64 is as long.
    """
    if not media_type.startswith("text/"):
        try:
            data.decode()
        except UnicodeDecodeError:
            return len(data)
    controls = len(data) - len(data.translate(None, bytes({*range(32)} - {*b"\t\n\r"})))
    return max(len(data), (len(data) + 5 * controls) * 3 // 4)
