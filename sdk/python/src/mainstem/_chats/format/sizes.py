"""The limits of a chat in bytes, and the size that they count. docs/limits.md lists them."""

import json

from ...errors import InvalidRequestError
from .fields import Json
from .options import Options
from .request import ChatRequest

# An object or a list needs at least this much memory, although two characters can write it.
_CONTAINER_BYTES = 32
_STRING_BYTES = 16
_ESCAPED_BRACKETS = rb"\u007b", rb"\u007B", rb"\u005b", rb"\u005B"

# An answer of useChat can have several photos as data URLs.
_ANSWER_BYTES_MAX = 64 * 2**20
# A body may have this number of objects and lists, however low its limit is. They need about 16 MiB.
_FEW_CONTAINERS = 2**18

# Unlike `encode`, it takes each number that a reader has decoded.
_encoder = json.JSONEncoder(ensure_ascii=False, separators=(",", ":"), default=str, skipkeys=True)


def check_message_size(request: ChatRequest, options: Options) -> None:
    """Raises if the last message of a request is too large. An answer that a tab continues can exceed the context."""
    resume, last = request.resume, request.messages[-1:]
    if resume and resume.user_message and resume.ends_with_user_message:
        last = [resume.user_message]
    limits = [(one, options.max_context_bytes if one["role"] == "user" else None) for one in last]
    for value, limit in [*limits, ([request.results, resume and resume.entries], None)]:
        if size_of(value) > (bytes_max := limit or _ANSWER_BYTES_MAX):
            raise _too_large(f"The message has more than {bytes_max} bytes. Send less text or smaller files.")


def takes_more(steps: list[Json], more: object, options: Options) -> bool:
    """Reports whether an answer has room for more from a browser. Each request could otherwise add a whole body."""
    of_browser = [step for step in steps if step["type"] == "results" or step.get("replaces")]
    return size_of([of_browser, more]) <= options.max_context_bytes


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


def size_of(value: object) -> int:
    """Returns the bytes of a value as JSON, but at least 32 for each object and list, and 16 for each string."""
    try:
        return size_of_json(_encoder.encode(value).encode(errors="backslashreplace"))
    except (ValueError, RecursionError):
        # No reader of a chat can use such a value, and a size must not hide the error that says so.
        return 0


def size_of_json(data: bytes) -> int:
    return max(len(data), _containers_in(data) * _CONTAINER_BYTES, _strings_in(data) * _STRING_BYTES)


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
