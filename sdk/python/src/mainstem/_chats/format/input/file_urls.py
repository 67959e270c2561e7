"""The URLs that a browser may give to a file, and the one form of a data URL that all converters read."""

import base64
import re
from collections.abc import Collection
from urllib.parse import unquote_to_bytes

from ..file_parts import hash_of, reference_of
from .charsets import in_utf8

FileUrls = Collection[str]

# A parser of URLs removes spaces and control characters, and then resolves the segment "..".
_LEAVES_PREFIX = re.compile(
    r"^ |[\x00-\x1f\ud800-\udfff]|^([^?#]*[/\\])?(\.|%2e){2}([/\\?# ]|$)|^https?://([/\\?# ]|$)", re.IGNORECASE
)
_DIGITS = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
_TO_STANDARD = bytes.maketrans(b"-_", b"+/")


def is_permitted_url(url: str, file_urls: FileUrls) -> bool:
    """Reports whether a URL refers to a file of the chat, or the option `file_urls` permits it."""
    if (hash := hash_of(url)) and url == reference_of(hash):
        return True
    if not url or _LEAVES_PREFIX.search(url):
        return False
    return url.startswith(tuple(file_urls))


def permits_references(file_urls: FileUrls) -> bool:
    """Reports whether a browser may name the files in the application's account at a provider."""
    return "providerReference" in file_urls


def is_url_prefix(text: object) -> bool:
    """Reports whether a value can be in `file_urls`. Without a slash after its host, it would permit other hosts."""
    return isinstance(text, str) and text != "" and not re.fullmatch("[^/]*//[^/]+", text)


def data_url_of(url: str) -> str | None:
    """Returns a data URL with padded Base64 and a type without parameters, or None if it is invalid."""
    header, comma, content = url.partition(",")
    data = base64_of(content) if header.endswith(";base64") else base64.b64encode(_unescaped(content)).decode()
    kind = re.match(r"data:([\w.+-]{1,100}/[\w.+-]{1,100})(;|\Z)", header, re.ASCII)
    if data and kind and (charset := re.search(r"(?ai);charset=([\w-]+)", header)):
        data = base64.b64encode(in_utf8(base64.b64decode(data), kind[1], charset[1])).decode()
    return f"data:{kind[1] if kind else ''};base64,{data}" if comma and data is not None else None


def base64_of(text: str) -> str | None:
    """Returns Base64 with the standard alphabet and with padding, or None if the text is no Base64."""
    digits = text.encode("ascii", "replace").translate(_TO_STANDARD, b" \t\r\n").removesuffix(b"=").removesuffix(b"=")
    if digits.translate(None, _DIGITS) or len(digits) % 4 == 1:
        return None
    return digits.decode() + "=" * (-len(digits) % 4)


def length_of(text: str) -> int:
    """Returns the length that a text has in JavaScript, so that both packages have the same limits."""
    return len(text) if text.isascii() else len(text.encode("utf-16-le", "surrogatepass")) // 2


# For each escape, `unquote_to_bytes` needs many times its memory. So it gets pieces, which end before an escape.
def _unescaped(text: str) -> bytes:
    return b"".join(unquote_to_bytes(piece[0]) for piece in re.finditer("(?s).{1,65536}[^%]*", text))
