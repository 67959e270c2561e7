"""Turns the values of a graph's state into JSON, and back.

Each checkpoint has all messages. So a message gets a number, and a list of messages becomes a range of numbers. Those
of earlier turns are stored only by their IDs. Each other large value gets a number too. A long list or text is divided
into such values, so a checkpoint stores only what it has gained.

The default serializer of LangGraph calls any function that stored data names. Here, stored data can name only the safe
types of LangGraph, and the models, dataclasses, enums and named tuples that the process has imported.
"""

import base64
import dataclasses
import hashlib
import json
import math
import sys
from collections.abc import Callable, Iterable, Iterator
from enum import Enum
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, ToolMessage
from langgraph.checkpoint.serde.jsonplus import JsonPlusSerializer
from langgraph.types import Send

from .._chats.format.fields import Json, present

ClassName = tuple[str, str]

_INLINE_BYTES_MAX = 256
_PIECE_ITEMS = 16
_PIECE_CHARACTERS = 4096
# The checkpoints of one step have about this size.
_STEP_BYTES = 8 * 1024


class UnstorableError(Exception):
    """A value would not come back as it is."""


class Values:
    """A JSON array is a value with a tag. All other JSON values stand for themselves."""

    def __init__(self, history: Iterable[BaseMessage], on_record: Callable[[Json], object]) -> None:
        """`on_record` gets what `restore` needs in another process, before the first value that refers to it."""
        self._history = {message.id: message for message in history}
        # The ID of a result changes if a full folder loses its note. Its response and its call remain.
        self._places: dict[str | None, str] = {}
        response = None
        for id, message in self._history.items():
            if isinstance(message, ToolMessage):
                self._places[id] = f"{response} {message.tool_call_id}"
            else:
                response = id
        self._results = {place: self._history[id] for id, place in self._places.items()}
        self._on_record = on_record
        # These are copies, because a node can change a message in place. None is a message that the context has lost.
        self._messages: list[BaseMessage | None] = []
        self._numbers: dict[str | None, int] = {}
        self._values: list[Any] = []
        self._value_numbers: dict[bytes, int] = {}
        self.answer_bytes = 0
        """An estimate of the records for the responses and results, which the chat has too."""
        self._classes: set[ClassName] = set()
        self._serializer: Any = None
        self.lacks_question = False
        """The context lacks the last message to which the records refer."""

    def restore(self, record: Json) -> None:
        if record["type"] == "class":
            self._allow((record["module"], record["name"]))
        elif record["type"] == "value":
            self._value_numbers[_digest_of(json.dumps(record["value"]))] = len(self._values)
            self._values.append(record["value"])
        elif "id" in record:
            self._keep(message := self._results.get(record.get("place", "")) or self._history.get(record["id"]))
            self.lacks_question = message is None
        else:
            self._keep(self._counted(self.decode(record["value"])))

    def encode(self, value: Any) -> Any:
        return self._shared(self._encoded(value))

    def _encoded(self, value: Any) -> Any:
        kind = type(value)
        if kind is str and len(value) > _PIECE_CHARACTERS:
            return self._joined("text", _pieces_of(value, _PIECE_CHARACTERS))
        if kind is list and len(value) > _PIECE_ITEMS and not all(isinstance(one, BaseMessage) for one in value):
            return self._joined("lists", [["list", *map(self.encode, one)] for one in _pieces_of(value, _PIECE_ITEMS)])
        if value is None or kind in (str, bool, int) or (kind is float and math.isfinite(value)):
            return value
        if kind is dict and all(type(key) is str for key in value):
            return {key: self.encode(one) for key, one in value.items()}
        if isinstance(value, BaseMessage):
            return ["message", self._number_of(value)]
        if kind is list and value and all(isinstance(one, BaseMessage) for one in value):
            return ["messages", *_ranges_of(map(self._number_of, value))]
        if kind in (list, tuple):
            return [kind.__name__, *map(self.encode, value)]
        if kind is Send and getattr(value, "timeout", None) is None:
            return ["send", value.node, self.encode(value.arg)]
        # The error of a task.
        if isinstance(value, BaseException):
            return repr(value)
        return self._packed(value)

    def decode(self, value: Any) -> Any:
        match value:
            case dict():
                return {key: self.decode(one) for key, one in value.items()}
            case ["value", number]:
                return self.decode(self._values[number])
            case ["text", *pieces]:
                return "".join(map(self.decode, pieces))
            case ["lists", *pieces]:
                return [item for piece in pieces for item in self.decode(piece)]
            case ["message", number]:
                return next(self._copies(number, number + 1), None)
            case ["messages", *ranges]:
                return [message for start, end in ranges for message in self._copies(start, end)]
            case ["list" | "tuple" as kind, *items]:
                return (list if kind == "list" else tuple)(map(self.decode, items))
            case ["send", node, argument]:
                return Send(node, self.decode(argument))
            case ["packed", "msgpack" | "bytes" | "bytearray" as kind, data]:
                return self._strict().loads_typed((kind, base64.b64decode(data)))
            case list():
                raise UnstorableError("A later version of the package has stored it.")
        return value

    def _joined(self, tag: str, pieces: list[Any]) -> list[Any]:
        pieces = [*map(self._shared, pieces)]
        if len(pieces) <= _PIECE_ITEMS:
            return [tag, *pieces]
        return self._joined(tag, [[tag, *some] for some in _pieces_of(pieces, _PIECE_ITEMS)])

    def _shared(self, encoded: Any) -> Any:
        if not isinstance(encoded, str | list | dict) or len(text := json.dumps(encoded)) <= _INLINE_BYTES_MAX:
            return encoded
        if (digest := _digest_of(text)) not in self._value_numbers:
            self._on_record({"type": "value", "value": encoded})
            self._value_numbers[digest] = len(self._values)
            self._values.append(encoded)
        return ["value", self._value_numbers[digest]]

    def _counted(self, message: BaseMessage) -> BaseMessage:
        if isinstance(message, AIMessage | ToolMessage) and message.id not in self._numbers:
            # Base64 takes a third more, and a result can be stored before and after it has its ID.
            self.answer_bytes += _STEP_BYTES + 3 * len(ascii([message.content, getattr(message, "tool_calls", 0)]))
        return message

    def _number_of(self, message: BaseMessage) -> int:
        number = self._numbers.get(message.id)
        if number is not None and _is_same(message, self._messages[number]):
            return number
        if _is_same(message, self._history.get(message.id)):
            self._on_record({"type": "message", "id": message.id, **present({"place": self._places.get(message.id)})})
            return self._keep(self._history[message.id])
        # LangGraph too turns the tuples and objects within a message into lists and dicts.
        self._on_record({"type": "message", "value": self._packed(self._counted(message), is_exact=False)})
        return self._keep(message.model_copy(deep=True))

    def _keep(self, message: BaseMessage | None) -> int:
        if isinstance(message, BaseMessage):
            self._numbers[message.id] = len(self._messages)
        self._messages.append(message)
        return len(self._messages) - 1

    def _copies(self, start: int, end: int) -> Iterator[BaseMessage]:
        return (message.model_copy(deep=True) for message in self._messages[start:end] if message is not None)

    def _packed(self, value: Any, *, is_exact: bool = True) -> list[str]:
        for module, name in sorted({*_classes_in(value)} - self._classes):
            self._allow((module, name))
            self._on_record({"type": "class", "module": module, "name": name})
        kind, data = self._strict().dumps_typed(value)
        # NaN differs from itself.
        if is_exact and (copy := self._strict().loads_typed((kind, data))) != value and repr(copy) != repr(value):
            raise UnstorableError(f"LangGraph cannot restore a value of the type {type(value).__name__}.")
        return ["packed", kind, base64.b64encode(data).decode()]

    def _allow(self, name: ClassName) -> None:
        kind = getattr(sys.modules.get(name[0]), "__dict__", {}).get(name[1])
        if not (isinstance(kind, type) and _is_data(kind)):
            raise UnstorableError(f"The module {name[0]} has no class {name[1]}. Define it at the top of a module.")
        self._classes.add(name)
        self._serializer = None

    def _strict(self) -> Any:
        self._serializer = self._serializer or JsonPlusSerializer(allowed_msgpack_modules=[*self._classes])
        return self._serializer


def _is_same(message: BaseMessage, other: BaseMessage | None) -> bool:
    return type(message) is type(other) and vars(message) == vars(other)


def _pieces_of(whole: Any, size: int) -> list[Any]:
    return [whole[start : start + size] for start in range(0, len(whole), size)]


def _digest_of(text: str) -> bytes:
    return hashlib.sha256(text.encode()).digest()


def _ranges_of(numbers: Iterable[int]) -> list[list[int]]:
    ranges: list[list[int]] = []
    for number in numbers:
        if ranges and ranges[-1][1] == number:
            ranges[-1][1] += 1
        else:
            ranges.append([number, number + 1])
    return ranges


def _is_data(kind: type) -> bool:
    is_model = hasattr(kind, "model_validate") or (issubclass(kind, tuple) and hasattr(kind, "_fields"))
    return is_model or issubclass(kind, Enum) or dataclasses.is_dataclass(kind)


# A model of Pydantic restores its fields itself.
def _classes_in(value: Any) -> Iterator[ClassName]:
    if _is_data(type(value)):
        yield type(value).__module__, type(value).__name__
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        value = [getattr(value, field.name) for field in dataclasses.fields(value)]
    elif isinstance(value, dict):
        value = [*value, *value.values()]
    for one in value if isinstance(value, list | tuple | set | frozenset) else ():
        yield from _classes_in(one)
