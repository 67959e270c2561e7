"""The encodings of text files. Converters and providers read only UTF-8."""

import re

# Both packages know these.
_CHARSETS = re.compile("utf-16([lb]e)?|iso-8859-(1|2|15)|latin1|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5|koi8-r")
# Browsers read these names as another charset.
_ALIASES = {"utf-16": "utf-16le", "iso-8859-1": "windows-1252", "latin1": "windows-1252"}
_BINARY_CHARACTER = re.compile(r"[\x00-\x08\x0e-\x19\x1c-\x1f]")
_GUESS = " (not UTF-8, read as Windows-1252; letters outside of ASCII can be wrong)"


def in_utf8(data: bytes, media_type: str, charset: str) -> bytes:
    """Returns a text file with a declared charset in UTF-8, and any other file as it is."""
    name = charset.lower()
    text = _decoded(data, name) if media_type.startswith("text/") and _CHARSETS.fullmatch(name) else None
    return data if text is None else text.encode()


def titled_text(name: str, data: bytes) -> str | None:
    """Returns a file without a declared charset as a text for a model, or None if it is binary."""
    if (text := _decoded(data, "utf-8-sig")) is not None:
        return f"[File {name}]\n{text}"
    # Excel and other programs on Windows save this charset in Western Europe and America.
    western = _decoded(data, "windows-1252")
    return None if western is None or _BINARY_CHARACTER.search(western) else f"[File {name}{_GUESS}]\n{western}"


# Returns None if the bytes are no text. A byte order mark outranks the charset.
def _decoded(data: bytes, charset: str) -> str | None:
    name = "utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else _ALIASES.get(charset, charset)
    try:
        text = data.decode(name, "replace" if name == "windows-1252" else "strict")
    except ValueError:
        return None
    return None if "\0" in text else text
