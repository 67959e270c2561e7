"""The check of a browser's user message. sdk/user-messages.json has the cases.

It covers the fields that the converters of both packages read, and those that name a file at a provider. All else
belongs to the application, and stays.
"""

import re
from collections.abc import Collection

from ....errors import InvalidRequestError
from ..fields import Json
from .file_urls import FileUrls, base64_of, data_url_of, is_permitted_url, length_of, permits_references

DEPTH_MAX = 200
_PARTS_MAX = 1000
_LENGTHS_MAX = {"mediaType": 255, "filename": 1024}
# With these, a browser would control Pydantic AI.
REMOVED_PARTS = re.compile("data-(compaction|(capability-load|model-settings|tool-availability)-delta)")
# Tabs would take these for the model's.
_ANSWER_PARTS = re.compile("(?s)tool-.*|dynamic-tool|reasoning|reasoning-file|steering-message")
# The content of AG-UI, Anthropic and LangChain, and that of OpenAI, with the fields that lead to a file.
_MEDIA_PARTS = ("image", "audio", "video", "document", "binary", "container_upload")
_MEDIA_FIELDS = ("url", "source")
_OPENAI_PARTS = ("image_url", "audio_url", "video_url", "input_image", "input_file", "file")
_OPENAI_FIELDS = ("url", "image_url", "audio_url", "video_url", "file_url", "file_data", "file")
_PROVIDER_ID = re.compile("^(file[-_]|assistant-|files/)|://")
# The provider openaiCompatible of the AI SDK copies its options over the part.
_REPLACING_OPTIONS = ("type", "role", "content", "text", "file", "image_url", "video_url")
_SURROGATE = re.compile("[\ud800-\udfff]")


class FlawError(Exception):
    """Its argument names an invalid field of a part. Without one, the part has a URL that is not permitted."""


def check_user_message(message: Json, file_urls: FileUrls, *, is_revision: bool = False) -> None:
    """Raises an error if a message that a browser has sent last is a user message with a flaw."""
    if message["role"] != "user":
        return
    if len(message["parts"]) > _PARTS_MAX:
        raise InvalidRequestError(f"The user message has too many parts. Send at most {_PARTS_MAX}.")
    _check_answer_parts(message)
    for part in message["parts"]:
        try:
            read_part(part, file_urls, is_strict=True)
        except FlawError as flaw:
            if flaw.args:
                cause = f"A part of the user message has an invalid {flaw}."
                raise InvalidRequestError(f"{cause} Send its type, such as a string, within its limit.") from None
            # An edit or a regeneration repeats the files of a stored message.
            if not is_revision:
                cause = "A file of the message has a URL that is not permitted."
                raise InvalidRequestError(f"{cause} Attach the file itself, or list the URL in file_urls.") from None


def _check_answer_parts(message: Json) -> None:
    """Raises an error if a user message has a part that only a model makes."""
    if any("toolCallId" in part or _ANSWER_PARTS.fullmatch(part["type"]) for part in message["parts"]):
        cause = "The user message has a part of an answer, such as a tool call."
        raise InvalidRequestError(f"{cause} Send text, files and data.")


def read_part(part: Json, file_urls: FileUrls, *, is_strict: bool = False) -> Json | None:
    """Returns a part as a chat stores it, or None if it is removed. Unless `is_strict`, an invalid name is left out."""
    kind, text, file = part["type"], part.get("text"), part.get("file")
    if REMOVED_PARTS.fullmatch(kind):
        return None
    if kind == "text":
        if not isinstance(text, str):
            raise FlawError("text")
        return _with_options({**part, "text": well_formed(text)}, file_urls)
    is_of_openai = "url" not in part and isinstance(file, dict) and ("file_data" in file or "file_id" in file)
    if kind == "file" and not is_of_openai:
        return _with_options(_file_of(part, file_urls, is_strict), file_urls)
    if kind not in _MEDIA_PARTS:
        return _content_of(part, _OPENAI_FIELDS, file_urls) if kind in _OPENAI_PARTS else part
    media, metadata = _content_of(part, _MEDIA_FIELDS, file_urls), part.get("metadata")
    return {**media, "metadata": _for_pydantic_ai(metadata, file_urls)} if isinstance(metadata, dict) else media


def well_formed(text: str) -> str:
    """Replaces each half of a surrogate pair that stands alone. The clients of providers cannot encode it."""
    if text.isascii() or not _SURROGATE.search(text):
        return text
    return text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace")


def _file_of(given: Json, file_urls: FileUrls, is_strict: bool) -> Json:
    file = without(given, () if permits_references(file_urls) else ("providerReference",))
    if not isinstance(file.get("providerReference"), dict) or file.get("url") != "":
        file["url"] = _url_of(file.get("url"), "url", file_urls)
    for field, length_max in _LENGTHS_MAX.items():
        if isinstance(value := file.get(field), str) and length_of(value) <= length_max:
            file[field] = well_formed(value)
        elif file.pop(field, None) is not None and is_strict:
            raise FlawError(field)
    return file


def _content_of(given: Json, leading_to_file: Collection[str], file_urls: FileUrls) -> Json:
    def inner(one: object) -> object:
        return _content_of(one, leading_to_file, file_urls) if isinstance(one, dict) else one

    content, kind = {**given}, given.get("type")
    id = given.get("id" if given.get("source_type") == "id" or kind == "binary" else "file_id")
    is_reference = (isinstance(id, str) and _PROVIDER_ID.search(id)) or (kind == "file" and "value" in given)
    if is_reference and not permits_references(file_urls):
        raise FlawError("source" if "value" in given else "file_id")
    for field, one in given.items():
        if field in leading_to_file and one is not None:
            is_holder = field != "url" if isinstance(one, dict) else field in ("source", "file")
            content[field] = inner(one) if is_holder else _url_of(one, field, file_urls)
    if kind == "content" and isinstance(given.get("content"), list):
        content["content"] = [*map(inner, given["content"])]
    if kind == "url" and "value" in given:
        content["value"] = _url_of(given["value"], "source", file_urls)
    field = "value" if kind == "data" else "data"
    if kind in ("data", "binary") and isinstance(given.get(field), str):
        content[field] = base64_of(given[field])
        if content[field] is None:
            raise FlawError("source" if kind == "data" else "data")
    return content


def _url_of(url: object, field: str, file_urls: FileUrls) -> str:
    if isinstance(url, str) and not url.startswith("data:"):
        if is_permitted_url(url, file_urls):
            return url
        raise FlawError
    if isinstance(url, str) and (normal := data_url_of(well_formed(url))):
        return normal
    raise FlawError(field)


# The AI SDK takes only an object for each provider.
def _with_options(given: Json, file_urls: FileUrls) -> Json:
    if not isinstance(given.get("providerMetadata"), dict):
        return without(given, ("provider_metadata", "providerMetadata"))
    options = {provider: one for provider, one in given["providerMetadata"].items() if isinstance(one, dict)}
    if "openaiCompatible" in options:
        options["openaiCompatible"] = without(options["openaiCompatible"], _REPLACING_OPTIONS)
    if "pydantic_ai" in options:
        options["pydantic_ai"] = _for_pydantic_ai(options["pydantic_ai"], file_urls)
    return {**without(given, ("provider_metadata",)), "providerMetadata": options}


def _for_pydantic_ai(options: Json, file_urls: FileUrls) -> Json:
    wrong = () if isinstance(options.get("vendor_metadata"), dict) else ("vendor_metadata",)
    return without(options, ("force_download", *wrong, *(() if permits_references(file_urls) else ("file_id",))))


def without(fields: Json, names: Collection[str]) -> Json:
    return {name: value for name, value in fields.items() if name not in names}
