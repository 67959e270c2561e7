"""What the history processors of Pydantic AI have changed before a call of the model, such as a summary.

An edit applies only within its answer. It replaces the first `count` parts of the history, and only if they have its
`digest`. Its `messages` has ranges of these parts, and new messages, in which a number stands for such a part.
"""

import hashlib
import json
from collections.abc import Callable
from copy import copy
from dataclasses import replace
from itertools import groupby
from typing import Any

from pydantic_ai import ModelMessage

from ..._chats.format.fields import Json
from .._loop import Step
from .stored import dump, dump_parts, load, load_parts

# An edit that adds more than it removes, such as documents for one question, must not pile up in the chat.
_GROWTH_BYTES_MAX = 256


def copy_of(messages: list[ModelMessage], omits: Callable[[Any], bool]) -> list[Any]:
    """Returns a copy that a processor cannot change, without the parts that it `omits`."""
    copies = [replace(one, parts=[copy(part) for part in one.parts if not omits(part)]) for one in messages]
    return [one for one in copies if one.parts]


def edit_of(before: list[ModelMessage], after: list[ModelMessage]) -> list[Json] | None:
    """Returns a list with the edit, if there is one. It returns None if the history has grown."""
    if [part for one in before for part in one.parts] == [part for one in after for part in one.parts]:
        return []
    old = [key for message in before for key in _keys_of(message)]
    places = {key: i for i, key in enumerate(old)}
    entries: list[Any] = []
    growth = -sum(map(len, old))
    for message in after:
        keys = _keys_of(message)
        growth += sum(map(len, keys))
        is_after_range = bool(entries) and isinstance(entries[-1], list)
        if is_after_range and old[entries[-1][1] :][: len(keys)] == keys:
            entries[-1][1] += len(keys)
        elif (start := places.get(keys[0])) is not None and old[start : start + len(keys)] == keys:
            entries.append([start, start + len(keys)])
        else:
            stored = dump(message)
            entries.append({**stored, "parts": [*map(places.get, keys, stored["parts"])]})
    if growth > _GROWTH_BYTES_MAX:
        return None
    if entries == [[0, len(old)]]:
        return []
    return [{"kind": "edit", "count": len(old), "digest": _digest(old), "messages": entries}]


def edited(messages: list[ModelMessage], edit: Json) -> list[ModelMessage]:
    old = [(message, part) for message in messages for part in message.parts]
    if _digest([key for message in messages for key in _keys_of(message)][: edit["count"]]) != edit["digest"]:
        return messages
    result: list[ModelMessage] = []
    for entry in *edit["messages"], [edit["count"], len(old)]:
        if isinstance(entry, list):
            for _, group in groupby(old[entry[0] : entry[1]], lambda pair: id(pair[0])):
                owners, parts = zip(*group, strict=True)
                result.append(replace(owners[0], parts=[*parts]))
        else:
            new = iter(load_parts([one for one in entry["parts"] if isinstance(one, dict)], entry["kind"]))
            mixed = [next(new) if isinstance(one, dict) else old[one][1] for one in entry["parts"]]
            result.append(replace(load({**entry, "parts": []}), parts=mixed))
    return result


def without_edits(step: Step) -> Step:
    return replace(step, own=step.own and [stored for stored in step.own if stored["kind"] != "edit"])


# A converted part gets a new timestamp in each attempt.
def _keys_of(message: ModelMessage) -> list[str]:
    parts = dump_parts(message.parts, message.kind)
    return [json.dumps({**part, "timestamp": None}, sort_keys=True) for part in parts]


def _digest(keys: list[str]) -> str:
    return hashlib.sha256("".join(keys).encode()).hexdigest()[:16]
