"""Turns the messages of a chat into those of LangChain, in a form that the model takes.

Only the LLM that has written a response gets all of its blocks, such as a web search. Any other one gets its text and
its calls. Once another LLM has got an earlier response, the rest of the answer has it only in this form.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage, HumanMessage, SystemMessage, ToolMessage
from langchain_core.outputs import LLMResult
from langchain_core.tools.base import TOOL_MESSAGE_BLOCK_TYPES

from .._chats.format.fields import Json, present, type_of
from .._chats.format.input.readable import content_of
from .._chats.format.prompts import arguments_of, is_call, prompt_of, result_of, result_parts_of, steps_of
from .._chats.format.results import name_of
from .._chats.run.taken import INTERRUPTED_TEXT
from ._langgraph_answer import INTERRUPT_TOOL, SIGNATURES, reasoning_in
from ._signatures import reasoning_of, signature_of

_MODEL_KEY = "mainstem_model"


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[BaseMessage]:
    """Returns messages of a chat as those of LangChain."""
    converted: list[BaseMessage] = []
    for message in prompt_of([dict(one) for one in messages]):
        if message["role"] == "assistant":
            for i, step in enumerate(steps_of(message)):
                converted += _of_step(step, f"{message['id']}-step-{i}")
        else:
            kind = HumanMessage if message["role"] == "user" else SystemMessage
            converted.append(kind(_content_of(message["parts"]), id=message["id"]))
    return converted


def response_of(text: str, calls: list[Json], id: str) -> AIMessage:
    tool_calls = [{"id": call["toolCallId"], "name": name_of(call), "args": arguments_of(call)} for call in calls]
    signatures = present({call["toolCallId"]: signature_of(call) for call in calls})
    fields = {"id": id, "tool_calls": tool_calls, "additional_kwargs": present({SIGNATURES: signatures or None})}
    return _signed_response_of(text, reasoning_of(calls, "langgraph"), **fields)


def joined_response_of(cut: AIMessage, rest: AIMessage) -> AIMessage:
    """Returns one message for a response that was cut at the token limit and its continuation."""
    joined = rest.model_copy(update={"id": f"{rest.id}-joined"})
    _make_plain(joined, str(cut.text))
    return joined


def _signed_response_of(text: str, reasoning: Any, **fields: Any) -> AIMessage:
    if not reasoning:
        return AIMessage(text, **fields)
    blocks = [*reasoning["blocks"], *([{"type": "text", "text": text}] if text else [])]
    origin = present({"output_version": "v1", "model_provider": reasoning["provider"]})
    return AIMessage(blocks, response_metadata=origin, **fields)


def result_message_of(call: Json, id: str | None = None) -> ToolMessage:
    status = "success" if call["state"] == "output-available" else "error"
    content = blocks_or_text(call.get("output")) if status == "success" else result_of(call)
    return ToolMessage(content, id=id, tool_call_id=call["toolCallId"], name=name_of(call), status=status)


def without_outcome(call: Json) -> Json:
    """Returns a call whose tool can have run, with the result that says so."""
    if call.get("approval", {}).get("approved") is False:
        return {**call, "state": "output-denied"}
    return {**call, "state": "output-error", "errorText": INTERRUPTED_TEXT}


def blocks_or_text(output: Any) -> str | list[Any]:
    """Returns the output of a tool as LangChain gives it to a model. Blocks, such as images, stay blocks."""
    if isinstance(output, list) and output and all(type_of(block) in TOOL_MESSAGE_BLOCK_TYPES for block in output):
        return output
    return str(result_of({"state": "output-available", "output": output}))


def _of_step(step: list[Json], id: str) -> Iterator[BaseMessage]:
    text = "".join(part.get("text", "") for part in step if part["type"] == "text")
    calls = [part for part in step if is_call(part) and name_of(part) != INTERRUPT_TOOL]
    if text or calls:
        yield response_of(text, calls, id)
    for call in calls:
        if result_of(call) is not None:
            message = result_message_of(call, f"{id}-{call['toolCallId']}")
            # The files of another framework must not become a text.
            message.content = _content_of(files) if (files := result_parts_of(call)) else message.content
            yield message


def _content_of(all_parts: list[Json]) -> str | list[Any]:
    blocks = []
    for part in content_of(all_parts):
        if part["type"] == "text":
            blocks.append({"type": "text", "text": part.get("text", "")})
        elif part["type"] == "file":
            media_type, url = str(part.get("mediaType")), str(part.get("url"))
            kind, (prefix, _, data) = media_type.partition("/")[0], url.partition(";base64,")
            source = {"base64": data} if prefix.startswith("data:") and data else {"url": url}
            name = present({"filename": part.get("filename")})
            kind = kind if kind in ("image", "audio", "video") else "file"
            blocks.append({"type": kind, **source, "mime_type": media_type, "extras": name})
    return blocks[0]["text"] if [block["type"] for block in blocks] == ["text"] else blocks


class Models(BaseCallbackHandler):
    """A response can have blocks that only its API knows, such as a web search. Another model gets it without them.

    The nodes of a graph choose their models, so only the start of a call shows which one gets the history.
    """

    run_inline = True

    def __init__(self) -> None:
        self._of_calls: dict[UUID, str] = {}
        self._of_responses: dict[str, str] = {}

    def metadata_of(self, message: BaseMessage) -> Json:
        """Returns the `response_metadata` to store. It names the model, unless the response is plain."""
        is_plain = isinstance(message.content, str) and not any(message.additional_kwargs.values())
        model = None if is_plain else self._of_responses.get(message.id or "")
        return {**message.response_metadata, **present({_MODEL_KEY: model})}

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: UUID, **fields: Any) -> None:
        model = self._of_calls[run_id] = _model_of(serialized, fields.get("metadata"), fields.get("invocation_params"))
        for message in (message for prompt in messages for message in prompt):
            if isinstance(message, AIMessage) and message.response_metadata.get(_MODEL_KEY, model) != model:
                _make_plain(message)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **_: Any) -> None:
        if model := self._of_calls.pop(run_id, None):
            messages = (getattr(one, "message", None) for some in response.generations for one in some)
            self._of_responses |= {message.id: model for message in messages if message and message.id}


def plain_form_of(message: BaseMessage) -> BaseMessage:
    """Returns what `Models` makes of a message for another model."""
    if isinstance(message, AIMessage) and _MODEL_KEY in message.response_metadata:
        _make_plain(message := message.model_copy())
    return message


# An option or a tool of the provider lets LangChain choose another API of OpenAI for the same model.
def _model_of(serialized: Json | None, metadata: Json | None, params: Json | None) -> str:
    options, metadata, params = (serialized or {}).get("kwargs", {}), metadata or {}, params or {}
    kinds = {str(tool.get("type", "function")) for tool in params.get("tools") or () if isinstance(tool, dict)}
    api = [key for key in ("use_responses_api", "reasoning", "output_version") if options.get(key) or params.get(key)]
    return " ".join(
        map(str, [metadata.get("ls_provider"), metadata.get("ls_model_name"), *api, *sorted(kinds - {"function"})])
    )


# A callback cannot replace a message. The graph has a copy, so later turns get the response whole again.
def _make_plain(message: AIMessage, prefix: str = "") -> None:
    plain = _signed_response_of(prefix + str(message.text), reasoning_in(message) if message.tool_calls else None)
    message.content, message.response_metadata = plain.content, plain.response_metadata
    message.additional_kwargs = present({SIGNATURES: message.additional_kwargs.get(SIGNATURES)})
