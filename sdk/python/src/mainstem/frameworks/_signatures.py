"""What a provider must get back with a call: a thought signature for Gemini, and the signed reasoning for Claude.

A signature has the form of the AI SDK. The first call of a response has the reasoning, in the form of its framework.
"""

from contextlib import suppress
from typing import Any

from .._chats.format.fields import Json


def signed(signature: object) -> Json:
    """Returns the metadata of a call with this signature, if it is one."""
    return {"google": {"thoughtSignature": signature}} if signature and isinstance(signature, str) else {}


def signature_of(call: Json) -> str | None:
    try:
        return str(call["callProviderMetadata"]["google"]["thoughtSignature"])
    except (LookupError, TypeError):
        return None


def reasoning_of(calls: list[Json], framework: str) -> Any:
    """Returns the reasoning that a framework has stored with the calls of a response, if any."""
    for call in calls:
        with suppress(LookupError, TypeError):
            return call["callProviderMetadata"][framework]["reasoning"]
    return None
