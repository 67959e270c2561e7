"""The encodings of text files. Converters and providers read only UTF-8."""

import re

# Both packages know these.
_CHARSETS = re.compile("utf-16([lb]e)?|iso-8859-(1|2|15)|latin1|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5|koi8-r")
# Browsers read these names as another charset.
_ALIASES = {"utf-16": "utf-16le", "iso-8859-1": "cp1252", "latin1": "cp1252"}


def in_utf8(data: bytes, media_type: str, charset: str) -> bytes:
    """Returns a text file with a declared charset in UTF-8, and any other file as it is."""
    name = charset.lower()
    text = decoded(data, name) if media_type.startswith("text/") and _CHARSETS.fullmatch(name) else None
    return data if text is None else text.encode()


def decoded(data: bytes, charset: str = "utf-8") -> str | None:
    """Returns None if the bytes are no text. A byte order mark outranks the charset."""
    try:
        text = data.decode("utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else _ALIASES.get(charset, charset))
    except ValueError:
        return None
    return None if "\0" in text else text
