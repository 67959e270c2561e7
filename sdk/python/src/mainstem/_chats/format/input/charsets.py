"""The encodings of text files. Converters and providers read only UTF-8."""

import re

from ....errors import InvalidRequestError

# Both packages know these.
_CHARSETS = re.compile("utf-16([lb]e)?|iso-8859-(1|2|15)|latin1|windows-125[0-8]|shift_jis|euc-(jp|kr)|gbk|big5|koi8-r")
# Browsers read these names as another charset.
_ALIASES = {"utf-16": "utf-16le", "iso-8859-1": "windows-1252", "latin1": "windows-1252"}


def in_utf8(data: bytes, media_type: str, charset: str) -> bytes:
    """Returns a text file with a declared charset in UTF-8, and any other file as it is."""
    text = decoded(data, name) if (name := _declared(media_type, charset)) else None
    return data if text is None else text.encode()


def check_text(data: bytes, media_type: str, charset: str) -> None:
    """Raises an error for a text file that cannot be decoded, because the model would not get it."""
    # Windows gives the type of a workbook to a CSV file too.
    is_csv = media_type == "application/vnd.ms-excel" and b"\0" not in data
    is_text = is_csv or re.fullmatch("text/.*|application/(json|xml|(x-)?csv)", media_type)
    if is_text and decoded(data, _declared(media_type, charset) or "utf-8-sig") is None:
        remedy = 'Save it as UTF-8, for example as "CSV UTF-8" in Excel.'
        raise InvalidRequestError(f"The file is not text in UTF-8. {remedy}")


def _declared(media_type: str, charset: str) -> str | None:
    return charset.lower() if media_type.startswith("text/") and _CHARSETS.fullmatch(charset.lower()) else None


def decoded(data: bytes, charset: str = "utf-8-sig") -> str | None:
    """Returns None if the bytes are no text. A byte order mark outranks the charset."""
    name = "utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else _ALIASES.get(charset, charset)
    try:
        text = data.decode(name)
    except ValueError:
        return None
    return None if "\0" in text else text
