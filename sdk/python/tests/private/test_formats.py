"""Declared formats, the text of undeclared ones, and the messages for a model. None of these tests needs a node."""

import json
from typing import Any

import pytest

from mainstem import InvalidRequestError, parts
from mainstem._chats.format.events import Events
from mainstem._chats.format.messages import build
from mainstem._chats.format.prompts import prompt_of
from mainstem._chats.format.records import COMPLETE, response_record
from mainstem._chats.run.declared import encoder_of

from cluster import ROOT

# sdk/js/test/formats.test.ts runs them too.
CASES = json.loads((ROOT / "sdk" / "format-cases.json").read_text())
QUESTION = {"id": "q", "role": "user", "parts": [{"type": "text", "text": "q"}]}


def parts_of(records: list[Any], format: str, earlier: list[Any] | None = None) -> list[Any]:
    events = Events()
    for record in records:
        events.add(record)
    before = [{"type": "message", "message": {"id": "a", "role": "assistant", "parts": earlier}}] if earlier else []
    end = {"type": "end", "outcome": "finished", "events": events.joined()}
    message, is_valid = build("a", [*before, {"type": "run", "format": format}, end])
    assert is_valid
    return message["parts"] if message else []


def encoded(format: str, *values: object) -> list[Any]:
    encoder = encoder_of(format, "a")
    events = [event for value in values for event in (encoder.steer if value is QUESTION else encoder.encode)(value)]
    return [*encoder.begin(), *events, *encoder.finish()]


def outline(all_parts: list[Any]) -> list[str]:
    return [part.get("text") or part.get("state") or part["type"] for part in all_parts]


@pytest.mark.parametrize("title", CASES)
def test_shared_case(title: str) -> None:
    case = CASES[title]
    response = response_record(case["format"], {"content-type": case.get("contentType", "")})
    got = parts_of([response, *case["events"], COMPLETE], case["format"], case.get("earlier"))
    if "text" in case:
        assert "".join(part["text"] for part in got) == case["text"]
    else:
        assert got == case["parts"]


@pytest.mark.parametrize("title", [title for title, case in CASES.items() if case["format"] == "sse"])
def test_shared_case_as_the_release_has_stored_it(title: str) -> None:
    case = CASES[title]
    end = {"type": "end", "outcome": "finished", "events": ["".join(case["events"])]}
    message, _ = build("a", [{"type": "run", "format": "sse"}, end])
    assert (parts.text_of(message) if message else "") == case["text"]


def test_next_attempt_is_no_repetition() -> None:
    first, second = 'data: "a"\n\n', 'event: update\ndata: "a"\n\n'
    assert outline(parts_of([response_record("sse", {}), first, {"mainstem": "attempt"}, second, COMPLETE], "sse")) == [
        "a"
    ]


def test_text_that_looks_like_an_event_remains_text() -> None:
    got = parts_of(encoded("text", 'data: {"text":', "", ' "a"}\n\n', QUESTION, "b"), "ai-sdk")
    assert outline(got) == ['data: {"text": "a"}\n\n', "steering-message", "b"]


def test_parts_begin_a_step_after_a_result() -> None:
    calls = [parts.ToolCall(id, "look", {}) for id in "123"]
    results = [parts.ToolResult("1", None), parts.ToolError("2", "no"), parts.ApprovalRequest("3", {"n": 1})]
    others = [parts.Data("note", 1), "c", parts.Source("https://example.org"), parts.File("data:,", "text/plain")]
    got = parts_of(encoded("parts", parts.Reasoning("hm"), "a", *calls, *results, "b", *others), "ai-sdk")
    first = ["step-start", "hm", "a", "output-available", "output-error", "approval-requested"]
    assert outline(got) == [*first, "step-start", "bc", "data-note", "source-url", "file"]
    assert got[5]["approval"]["descriptor"] == {"n": 1}


def test_chunks_keep_the_id_of_the_message_and_end_once() -> None:
    start = {"type": "start", "messageId": "other", "messageMetadata": {"n": 1}}
    assert encoded("ai-sdk", start, {"type": "finish"}, {"type": "done"}) == [
        {"type": "start", "messageId": "a"},
        {"type": "message-metadata", "messageMetadata": {"n": 1}},
        {"type": "finish"},
    ]


@pytest.mark.parametrize(
    ("format", "value", "remedy"),
    [
        ("text", {"text": "a"}, "Convert it"),
        ("text", b"a", "Convert it"),
        ("text", parts.Reasoning("a"), 'format="parts"'),
        ("parts", {"type": "text-delta", "id": "t", "delta": "a"}, 'format="ai-sdk"'),
        ("parts", parts.ToolCall(None, "look", {}), "toolCallId"),
        ("parts", parts.ToolResult("1", object()), "Pass JSON values"),
        ("ai-sdk", "a", 'format="parts"'),
        ("ai-sdk", {"type": "RUN_STARTED"}, 'format="ag-ui"'),
        ("ai-sdk", {"type": "response.output_text.delta", "delta": "a"}, "Convert it"),
        ("ai-sdk", {"type": "text-delta", "delta": "a"}, "without id"),
        ("ag-ui", {"type": "start"}, 'format="ai-sdk"'),
        ("sse", "a", 'Pass "text"'),
    ],
)
def test_value_of_another_format_names_the_remedy(format: str, value: object, remedy: str) -> None:
    with pytest.raises(InvalidRequestError, match=remedy):
        encoded(format, value)


def test_steered_user_message_precedes_a_step_with_an_open_call() -> None:
    steered = {"type": "steering-message", "id": "q", "parts": QUESTION["parts"]}
    call = {"type": "tool-pay", "toolCallId": "c", "state": "approval-responded", "approval": {"approved": True}}
    step, text = {"type": "step-start"}, {"type": "text", "text": "a"}
    prompt = prompt_of([{"id": "a", "role": "assistant", "parts": [step, text, step, text, call, steered]}])
    assert [(one["id"], one["role"], outline(one["parts"])) for one in prompt] == [
        ("a-0", "assistant", ["step-start", "a"]),
        ("q", "user", ["q"]),
        ("a", "assistant", ["step-start", "a", "approval-responded"]),
    ]
    assert [decision.call.id for decision in parts.decisions_of(prompt)] == ["c"]


@pytest.mark.parametrize(
    ("stored", "want"),
    [
        ("| r1 cut | r2 r3 text", "| r2 r3 cuttext"),
        ("| r1 r2 cut | text", "| r1 r2 cuttext"),
        ("| r1 cut | r2 | r3 cut | r4 text", "| r4 cutcuttext"),
        ("| r0 text | r1 intro cut | r2 text", "| r0 text | r2 intro cuttext"),
    ],
)
def test_prompt_has_the_reasoning_of_one_response_in_a_joined_step(stored: str, want: str) -> None:
    def part_of(text: str) -> dict[str, Any]:
        if text.startswith("r"):
            return {"type": "reasoning", "text": text, "providerMetadata": {"anthropic": {"signature": text}}}
        metadata = {"mainstem": {"seam": "open"}} if text == "cut" else {}
        return {"type": "step-start"} if text == "|" else {"type": "text", "text": text, "providerMetadata": metadata}

    (answer,) = prompt_of([{"id": "a", "role": "assistant", "parts": [*map(part_of, stored.split())]}])
    assert [part.get("text", "|") for part in answer["parts"]] == want.split()
