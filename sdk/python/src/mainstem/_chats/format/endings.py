"""How an answer has ended, beyond its outcome. The events of its end say it, so the chats of each release have it."""

from .fields import Json, present, type_of
from .records import WILL
from .seams import seam_of

# The finish reasons of the AI SDK, by the words of OpenAI, Anthropic, Gemini and Bedrock.
_REASONS = {
    **dict.fromkeys(("stop", "end_turn", "stop_sequence"), "stop"),
    **dict.fromkeys(("tool_calls", "tool_use", "function_call"), "tool-calls"),
    **dict.fromkeys(("length", "max_tokens", "max_output_tokens", "model_context_window_exceeded"), "length"),
    **dict.fromkeys(("content_filter", "content_filtered", "refusal", "safety"), "content-filter"),
}
GO_ON_ID = "mainstem-continue"


def request_to_go_on() -> Json:
    """Returns what a model gets after a cut answer. Many providers refuse a prompt that ends with an answer."""
    text = "Your answer was cut at the limit of tokens. Continue exactly where it ends, and repeat nothing."
    return {"id": GO_ON_ID, "role": "user", "parts": [{"type": "text", "text": text}]}


def with_finish_reason(event: Json, word: object) -> Json:
    """Adds the finish reason for the word of a provider to a final event that states none."""
    reason = _REASONS.get(word.lower().replace("-", "_")) if isinstance(word, str) else None
    if reason and type_of(event) == "finish":
        return {**event, "finishReason": event.get("finishReason") or reason}
    # AG-UI has no field for it.
    if reason == "length" and type_of(event) == "RUN_FINISHED":
        return {**event, "metadata": {"finishReason": reason, **(event.get("metadata") or {})}}
    return event


def ending_of(steps: list[Json]) -> Json:
    """Returns what the last end of a message has to say. It is empty for an ordinary one."""
    end = next((step for step in reversed(steps) if step["type"] == "end"), None)
    if not end:
        return {}
    if end["outcome"] in ("failed", "lost"):
        error = next((event for event in end["events"] if type_of(event) in ("error", "RUN_ERROR")), WILL)
        text = error.get("errorText", error.get("message"))
        return {"errorText": text if isinstance(text, str) and text else WILL["errorText"]}
    last: Json = next((one for one in reversed(end["events"]) if type_of(one) in ("finish", "RUN_FINISHED")), {})
    fields = last if type_of(last) == "finish" else last.get("metadata")
    reason = fields.get("finishReason") if isinstance(fields, dict) else None
    is_unusual = isinstance(reason, str) and reason not in ("stop", "tool-calls")
    return {"finishReason": reason} if is_unusual and end["outcome"] == "finished" else {}


def ends_at_limit(steps: list[Json]) -> bool:
    """Reports whether a message ends at the limit of tokens. A continuation that has added nothing does not count."""

    def is_empty(step: Json) -> bool:
        return step["type"] == "run" or (step["type"] == "end" and all(type_of(e) == "start" for e in step["events"]))

    return ending_of([step for step in steps if not is_empty(step)][-1:]).get("finishReason") == "length"


def with_ended_texts(message: Json) -> Json:
    """Ends the texts and the reasoning that a stop or a failure has left open.

    A browser can send such a part to a server in JavaScript, so its metadata keeps the fact that it was cut.
    """

    def end(part: Json) -> Json:
        if type_of(part) not in ("text", "reasoning") or part.get("state") != "streaming":
            return part
        metadata = part.get("providerMetadata")
        marks = present({"seam": seam_of(part), "cut": True})
        note = {"providerMetadata": {**metadata, "mainstem": marks}} if isinstance(metadata, dict) else {}
        return {**part, "state": "done", **note}

    return {**message, "parts": [*map(end, message["parts"])]}
