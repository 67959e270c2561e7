"""Gives a model the responses of another one in a form that each provider takes.

A response can have blocks that only its API knows, such as a web search. The nodes of a graph choose their models, so
only the start of a call shows which model gets the history.
"""

from typing import Any
from uuid import UUID

from langchain_core.callbacks import BaseCallbackHandler
from langchain_core.messages import AIMessage, BaseMessage
from langchain_core.outputs import LLMResult

from .._chats.format.fields import Json, present
from ._langgraph_answer import SIGNATURES, reasoning_in
from ._langgraph_messages import signed_response_of

_MODEL_KEY = "mainstem_model"


class Models(BaseCallbackHandler):
    run_inline = True

    def __init__(self) -> None:
        self._of_calls: dict[UUID, str] = {}
        self._of_responses: dict[str, str] = {}

    def metadata_of(self, message: BaseMessage) -> Json:
        """Returns the `response_metadata` to store. It names the model, unless the response is plain."""
        is_plain = isinstance(message.content, str) and not any(message.additional_kwargs.values())
        model = None if is_plain else self._of_responses.get(message.id or "")
        return message.response_metadata | present({_MODEL_KEY: model})

    def on_chat_model_start(self, serialized: Any, messages: Any, *, run_id: UUID, **fields: Any) -> None:
        model = self._of_calls[run_id] = _model_of(serialized, fields.get("metadata"), fields.get("invocation_params"))
        for message in (message for prompt in messages for message in prompt):
            if isinstance(message, AIMessage) and message.response_metadata.get(_MODEL_KEY, model) != model:
                _make_plain(message)

    def on_llm_end(self, response: LLMResult, *, run_id: UUID, **_: Any) -> None:
        if model := self._of_calls.pop(run_id, None):
            messages = (getattr(one, "message", None) for some in response.generations for one in some)
            self._of_responses |= {message.id: model for message in messages if message and message.id}


# An option or a tool of the provider lets LangChain choose another API of OpenAI for the same model.
def _model_of(serialized: Json | None, metadata: Json | None, params: Json | None) -> str:
    options, metadata, params = (serialized or {}).get("kwargs", {}), metadata or {}, params or {}
    kinds = {str(tool.get("type", "function")) for tool in params.get("tools") or () if isinstance(tool, dict)}
    api = [key for key in ("use_responses_api", "reasoning", "output_version") if options.get(key) or params.get(key)]
    return " ".join(
        map(str, [metadata.get("ls_provider"), metadata.get("ls_model_name"), *api, *sorted(kinds - {"function"})])
    )


# A callback cannot replace a message. The graph has a copy, so later turns get the response whole again.
def _make_plain(message: AIMessage) -> None:
    plain = signed_response_of(str(message.text), reasoning_in(message) if message.tool_calls else None)
    message.content, message.response_metadata = plain.content, plain.response_metadata
    message.additional_kwargs = present({SIGNATURES: message.additional_kwargs.get(SIGNATURES)})
