"""Gemini refuses a call of the current answer without its thought signature. The AI SDK stores it in the same form."""

from .._chats.log import Json


def signed(signature: object) -> Json:
    """Returns the metadata of a call with this signature, if it is one."""
    return {"google": {"thoughtSignature": signature}} if signature and isinstance(signature, str) else {}


def signature_of(call: Json) -> str | None:
    try:
        return str(call["callProviderMetadata"]["google"]["thoughtSignature"])
    except (LookupError, TypeError):
        return None
