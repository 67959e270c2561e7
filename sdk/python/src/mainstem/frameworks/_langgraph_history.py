"""Keeps the field `messages` of a graph's state for later turns, as one thread for the whole chat would.

The chat gets each response and each result with its parts. Nodes can also add, change or remove other messages. So
after each step of the graph, the difference between its state and these messages is kept as an edit. If an
edit has messages of its own, the chat gets only a reference to it.

A graph can count on a new thread for each answer, and add its instructions or documents each time. So an edit has only
what the graph has taken back or replaced, unless the application asks for all.

If the graph has a checkpointer, a replacement such as a summary lasts too, unless it is a system message.

Edits refer to the separate pieces of a continued text. Only the graph's input joins them, after all edits apply.
"""

from collections import Counter
from collections.abc import Iterable
from itertools import pairwise
from typing import Any

from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage, messages_from_dict

from .. import ModelRun
from .._chats.format.endings import GO_ON_ID
from .._chats.format.fields import Json, present
from .._chats.format.prompts import is_call, result_of
from .._chats.format.results import name_of
from ._attempts import is_of_answer
from ._langgraph_answer import INTERRUPT_TOOL, SIGNATURES, json_of
from ._langgraph_messages import (
    Models,
    blocks_or_text,
    joined_response_of,
    messages_of,
    plain_form_of,
    result_message_of,
)
from ._loop import Loop, Step

Key = str | None

# These blocks and fields of `additional_kwargs` have only what the model itself has said.
_PLAIN_BLOCKS = {"text", "reasoning", "thinking", "redacted_thinking", "tool_call", "tool_use", "function_call"}
_PLAIN_FIELDS = {SIGNATURES, "reasoning", "reasoning_content", "tool_calls", "function_call"}


class History:
    def __init__(self, run: ModelRun, loop: Loop, *, has_saver: bool, keeps_hidden: bool) -> None:
        self.models = Models()
        self.messages: list[BaseMessage] = []
        """What a later turn would get. Pass only copies to the graph, because a node can change a message in place."""
        self.before: list[BaseMessage] = []
        """The messages before the answer."""
        self.is_kept = True
        """It is false after a message that JSON cannot hold. Later turns convert the rest of the answer."""
        self._run = run
        self._loop = loop
        self._has_saver, self._keeps_hidden = has_saver, keeps_hidden
        # The keys of the messages that last only for this answer.
        self._hidden: set[Key] = set()
        # It is None until the graph has begun.
        self._state: list[BaseMessage] | None = None
        self._steered: set[str] = set()
        self._continuations: set[Key] = set()
        # Each joined response by its ID, with the two messages that it replaces.
        self._joins: dict[Key, tuple[BaseMessage, list[BaseMessage]]] = {}
        self._denials = {one.call.id: one for one in run._call.decisions if not one.is_approved}

    async def load(self, messages: list[Any]) -> None:
        steps, replay = await self._loop.history(messages), _Replay()
        count = next((i for i, step in enumerate(steps) if is_of_answer(self._run, step.message)), len(steps))
        replay.add_all(steps[:count])
        replay.end_answer()
        self.before = [*replay.messages]
        replay.add_all(steps[count:])
        self.messages, self._state = replay.messages, None
        self._continuations = {message.id for message in replay.continuations}
        # A graph that resumes gets no input, but its checkpoint can have joined responses.
        self._join(self.before)
        self._join(self.messages)
        self._steered = {step.message["id"] for step in steps if step.message["role"] == "user"}

    def input(self) -> list[BaseMessage]:
        """Returns copies of the messages for the graph."""
        return copies_of(self._join(self.messages))

    def with_joined(self, messages: list[BaseMessage]) -> list[BaseMessage]:
        """Adds the joined responses that end with one of these messages. A checkpoint can have either form."""
        ids = {message.id for message in messages}
        return [*(joined for joined, pieces in self._joins.values() if pieces[-1].id in ids), *messages]

    def forget_results(self, call_ids: Iterable[str]) -> None:
        """The graph is about to return other results for these calls of the last response."""
        ids, start = {*call_ids}, len(self.messages)
        while start and not isinstance(self.messages[start - 1], AIMessage):
            start -= 1
        self.messages[start:] = [one for one in self.messages[start:] if getattr(one, "tool_call_id", None) not in ids]

    def item_of(self, message: BaseMessage) -> Json | None:
        """Returns what `keep` stores for a response or a result. Most results need nothing beside their part."""
        if isinstance(message, ToolMessage):
            has_form = message.content == blocks_or_text(message.content) and not message.additional_kwargs
            is_plain = has_form and (message.status == "success" or isinstance(message.content, str))
            denial = self._denials.get(message.tool_call_id)
            # `interrupt` returns only False, but later turns get the reason.
            if (denial.reason or "") not in message.text if denial else is_plain:
                return None
        elif message.id and any(one.id == message.id for one in self.messages[len(self.before) :]):
            return None
        stored = self._stored(message)
        return {"answer": self._run.message_id, "message": stored} if self.is_kept else None

    async def keep(self, message: BaseMessage, item: Json | None) -> None:
        if isinstance(message, ToolMessage):
            _insert(self.messages, message.model_copy(deep=True))
            if item:
                await self._loop.keep_result(message.tool_call_id, [item])
        elif item:
            self.messages.append(message.model_copy(deep=True))
            await self._loop.keep([item])

    async def follow(self, state: object) -> None:
        """Takes the messages of the graph after a step. They lack those of a subgraph that has not ended."""
        if not (isinstance(state, list) and all(isinstance(one, BaseMessage) for one in state)):
            return
        last, self._state = self._state, [*state]
        if last is None:
            # This finds the messages that an earlier attempt has added.
            self._lasting(self._split(state))
        # An equal list is no news. A message that a node has changed in place shows with the next one.
        elif not (len(last) == len(state) and all(a is b for a, b in zip(last, state, strict=True))):
            await self._edit(self._split(state))

    async def finish(self) -> None:
        """Keeps what the last steps of an earlier attempt have changed."""
        state = self._split(self._state or [])
        if _common_length(state, self.before) < len(state):
            await self._edit(state)

    def _join(self, messages: list[BaseMessage]) -> list[BaseMessage]:
        joined = messages[:1]
        for message in messages[1:]:
            last = joined[-1]
            are_responses = isinstance(last, AIMessage) and isinstance(message, AIMessage)
            if are_responses and message.id in self._continuations and not last.tool_calls:
                joined[-1] = joined_response_of(last, message)
                self._joins[joined[-1].id] = joined[-1], [last, message]
            else:
                joined.append(message)
        return joined

    # A joined response that the graph has changed stays whole, and so replaces its pieces.
    def _split(self, state: list[BaseMessage]) -> list[BaseMessage]:
        is_unchanged = _is_same if self._keeps_hidden else _only_adds
        split: list[BaseMessage] = []
        for message in state:
            # A checkpoint can still have the request to continue a cut answer, which later turns must not get.
            if message.id == GO_ON_ID and not any(one.id == GO_ON_ID for one in self.messages):
                continue
            joined, pieces = self._joins.get(message.id, (None, []))
            split += self._split(pieces) if joined and is_unchanged(joined, message) else [message]
        return split

    async def _edit(self, state: list[BaseMessage]) -> None:
        known = self.messages
        count = _common_length(known, state)
        # The chat has the user messages that the answer has taken.
        taken = self._run._call.run.steering.taken - self._steered
        if taken:
            known += [one.model_copy(deep=True) for one in state[count:] if one.id in taken]
            self._steered |= {one.id for one in state[count:] if one.id in taken}
            count = _common_length(known, state)
            # The application can have given such a message another ID.
            self.is_kept &= taken <= self._steered or not any(isinstance(one, HumanMessage) for one in state[count:])
        if not count == len(known) == len(state):
            state = self._lasting(state)
            count = _common_length(known, state)
        if not self.is_kept or count == len(known) == len(state):
            return
        keys = _keys_of(known)
        while 0 < count < len(known) and keys[count] is None:
            count -= 1
        if len({*keys} - {None}) < len(keys) - keys.count(None):
            return
        old = {key: one for key, one in zip(keys[count:], known[count:], strict=True) if key}
        pairs = [*zip(_keys_of(state)[count:], state[count:], strict=True)]
        then = [key if key in old and _is_same(old[key], one) else self._stored(one) for key, one in pairs]
        edit = {"last": keys[-1] if keys else None, "cut": keys[count : count + 1], "then": then}
        known[count:] = [one.model_copy(deep=True) for one in state[count:]]
        if self.is_kept:
            await self._loop.keep([{"answer": self._run.message_id, "edit": edit}])

    # Returns the messages that later turns get for this state.
    def _lasting(self, state: list[BaseMessage]) -> list[BaseMessage]:
        if self._keeps_hidden:
            # The plain form for another model is no change by the graph.
            whole = {one.id: one for one in self.messages if isinstance(one, AIMessage)}
            pairs = ((whole.get(one.id, one), one) for one in state)
            return [kept if _is_same(plain_form_of(kept), one) else one for kept, one in pairs]
        known = [*zip(_keys_of(self.messages), self.messages, strict=True)]
        old, new, earlier = dict(known), dict(zip(_keys_of(state), state, strict=True)), {*_keys_of(self.before)}

        # Without a checkpointer, LangGraph itself would keep no change of the input.
        def may_change(key: Key) -> bool:
            return self._has_saver or (key not in earlier and isinstance(old[key], AIMessage | ToolMessage))

        def version_of(key: Key, one: BaseMessage) -> BaseMessage:
            return new[key] if key in new and may_change(key) and not _only_adds(one, new[key]) else one

        removed = [key for key in old if key not in new]
        # A result stays with its response.
        heads = {key: key for key in new}
        for last, key in pairwise(new):
            heads[key] = heads[last] if isinstance(new[key], ToolMessage) else key
        added = [key for key in new if key not in old and key not in self._hidden and heads[key] == key]
        # Some providers refuse a second system message.
        is_summary = len(added) <= len(removed) and not any(isinstance(new[key], SystemMessage) for key in added)
        if not removed:
            self._hidden.update(added)
        elif not (is_summary and all(map(may_change, removed))):
            # A response that this answer has taken back is dropped in any case, with its results.
            own = [key for key in old if key not in earlier and isinstance(old[key], AIMessage)]
            # A window or a summary takes no call back. It also removes a user message, and leaves the last steps.
            if any(isinstance(old[key], HumanMessage) for key in removed):
                first = next((i for i, key in enumerate(own) if key in new), 0)
                own = [key for i, key in enumerate(own) if i >= first or not getattr(old[key], "tool_calls", ())]
            dropped = {key for key in own if key not in new}
            dropped |= {f"{key} {call['id']}" for key in dropped for call in getattr(old[key], "tool_calls", ())}
            return [version_of(key, one) for key, one in known if key is None or key not in dropped]
        shown = (key for key in new if key in old or heads[key] in old or heads[key] not in self._hidden)
        return [version_of(key, old[key]) if key in old else new[key] for key in shown]

    # An artifact is no input of a model, and can be any object.
    def _stored(self, message: BaseMessage) -> Any:
        fields = {key: value for key, value in message if key == "content" or (value and key != "artifact")}
        fields |= present({"response_metadata": self.models.metadata_of(message) or None})
        stored: Any = json_of({"type": message.type, "data": fields})
        try:
            messages_from_dict([stored])
        except (ValueError, TypeError):
            self.is_kept = False
        return stored


class _Replay:
    def __init__(self) -> None:
        self.messages: list[BaseMessage] = []
        self.continuations: list[BaseMessage] = []
        # An edit waits for the message that was the last one before it: a result, or a user message.
        self._edits: list[Json] = []
        self._answer_id = ""
        self._responses: list[BaseMessage] = []
        self._uses: Counter[str] = Counter()

    def add_all(self, steps: list[Step]) -> None:
        for step in steps:
            if step.own is None:
                converted = messages_of([self._with_own_id(step.message)])
                self.continuations += converted[:1] if step.continues else []
                for message in converted:
                    self.messages.append(message)
                    self._apply_edits()
                continue
            for item in step.own:
                if item["answer"] != self._answer_id:
                    self.end_answer()
                    self._answer_id = item["answer"]
                if "edit" in item:
                    self._edits.append(item["edit"])
                else:
                    self.messages.append(self._message_of(item["message"]))
                    self.continuations += self.messages[-1:] if step.continues else []
                self._apply_edits()
            for call in step.message["parts"]:
                if is_call(call) and name_of(call) != INTERRUPT_TOOL and result_of(call) is not None:
                    own = step.results.get(call["toolCallId"])
                    id = f"{self._with_own_id(step.message)['id']}-result"
                    _insert(self.messages, self._message_of(own[0]["message"]) if own else result_message_of(call, id))
                    self._apply_edits()

    def end_answer(self) -> None:
        """A cache of responses repeats their IDs, and a later response must not count as an earlier one."""
        for response in self._responses:
            # In its oldest format, LangChain gives this ID back to OpenAI.
            if response.id and not (response.id.startswith("msg_") and "id" in response.response_metadata):
                response.id = f"{response.id}-{self._answer_id}"
        self._responses, self._edits = [], []

    # The steps of an answer have one ID, from which the converted messages get theirs.
    def _with_own_id(self, message: Json) -> Json:
        count = self._uses[message["id"]]
        self._uses[message["id"]] += 1
        return {**message, "id": f"{message['id']}-piece-{count}"} if count else message

    def _message_of(self, stored: Json) -> BaseMessage:
        (message,) = messages_from_dict([stored])
        if isinstance(message, AIMessage):
            self._responses.append(message)
        return message

    def _apply_edits(self) -> None:
        while self._edits and self.messages:
            start = len(self.messages) - 1
            while start and isinstance(self.messages[start], ToolMessage):
                start -= 1
            last = _keys_of(self.messages[start:])[-1]
            if (i := next((i for i, edit in enumerate(self._edits) if edit["last"] == last), None)) is None:
                return
            edit, self._edits = self._edits[i], self._edits[i + 1 :]
            self._apply(edit["cut"], edit["then"])

    def _apply(self, cut: list[Key], then: list[Any]) -> None:
        keys = _keys_of(self.messages) if cut else []
        count = len(self.messages) if not cut else keys.index(cut[0]) if cut[0] and cut[0] in keys else 0
        old = dict(zip(keys[count:], self.messages[count:], strict=False))
        # The context can lack the oldest messages. Without any other one, a call could lose its result.
        is_found = [one in old for one in then if isinstance(one, str)]
        if is_found == sorted(is_found) and (all(is_found) or not count):
            found = [one for one in then if not isinstance(one, str) or one in old]
            self.messages[count:] = [old[one] if isinstance(one, str) else self._message_of(one) for one in found]


def has_secret(item: Json) -> bool:
    """The browser gets no edit, and only the plain form of a response or a result."""
    if "edit" in item:
        return not all(isinstance(one, str) for one in item["edit"]["then"])
    data = item["message"]["data"]
    blocks = data["content"] if isinstance(data["content"], list) else ()
    kinds = {block.get("type") for block in blocks if isinstance(block, dict)}
    fields = {key for key, value in data.get("additional_kwargs", {}).items() if value}
    return item["message"]["type"] == "tool" or not (kinds <= _PLAIN_BLOCKS and fields <= _PLAIN_FIELDS)


def copies_of(messages: list[BaseMessage]) -> list[BaseMessage]:
    return [message.model_copy(deep=True) for message in messages]


# Puts a result behind its response, in the order of the calls. It replaces an earlier result of its call.
def _insert(messages: list[BaseMessage], result: ToolMessage) -> None:
    for start in range(len(messages), 0, -1):
        ids = [call["id"] for call in getattr(messages[start - 1], "tool_calls", ())]
        if result.tool_call_id in ids:
            end = start
            while end < len(messages) and getattr(messages[end], "tool_call_id", None) in ids:
                end += 1
            results = {one.tool_call_id: one for one in [*messages[start:end], result]}
            messages[start:end] = [results[id] for id in dict.fromkeys(ids) if id in results]
            return


# A result has no ID in the chat.
def _keys_of(messages: list[BaseMessage]) -> list[Key]:
    keys: list[Key] = []
    response: Key = None
    for message in messages:
        if isinstance(message, ToolMessage):
            keys.append(response and f"{response} {message.tool_call_id}")
        else:
            keys.append(response := message.id)
    return keys


def _common_length(first: list[BaseMessage], second: list[BaseMessage]) -> int:
    pairs = enumerate(zip(first, second, strict=False))
    return next((i for i, (one, other) in pairs if not _is_same(one, other)), min(len(first), len(second)))


# Such a change adds documents to a question, or a mark for a provider's cache.
def _only_adds(old: BaseMessage, new: BaseMessage) -> bool:
    has_same_calls = all(getattr(old, key, None) == getattr(new, key, None) for key in ("tool_calls", "status"))
    return has_same_calls and old.text in new.text


def _is_same(one: BaseMessage, other: BaseMessage) -> bool:
    of_result = "tool_call_id", "status"
    fields = of_result if isinstance(one, ToolMessage) else ("id", "name", "tool_calls", "additional_kwargs")
    a, b = vars(one), vars(other)
    return a["type"] == b["type"] and a["content"] == b["content"] and all(a.get(key) == b.get(key) for key in fields)
