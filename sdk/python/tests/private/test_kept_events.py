"""The events that the end of a run keeps. The JavaScript package tests the same rules against the AI SDK."""

import copy
import json
import random
from typing import Any

import pytest

from mainstem._chats.format.kept_events import KeptEvents
from mainstem._chats.format.messages import build

from cluster import ROOT

pytestmark = pytest.mark.tier("release")

SCENARIOS = json.loads((ROOT / "sdk" / "chat-scenarios.json").read_text())
EARLIER = {
    "id": "a",
    "role": "assistant",
    "metadata": {"a": {"old": 1}},
    "parts": [{"type": "data-x", "id": "0", "data": "old"}, {"type": "tool-t", "toolCallId": "old"}],
}


def kept_of(records: list[Any]) -> list[Any]:
    kept = KeptEvents()
    for record in records:
        kept.add(record)
    return kept.events()


def message_of(events: list[Any], format: str) -> object:
    end = {"type": "end", "outcome": "finished", "events": copy.deepcopy(events)}
    message, is_valid = build("a", [{"type": "message", "message": EARLIER}, {"type": "run", "format": format}, end])
    assert is_valid
    return message


class Dice(random.Random):
    def pick(self, *values: Any) -> Any:
        return self.choice(values)

    def some(self) -> range:
        return range(self.pick(0, 1, 2, 4))

    def mix(self, *lists: list[Any]) -> list[Any]:
        """Returns the values of all lists, each list in its order."""
        turns = [iter(one) for one in lists]
        turns = [turn for turn, one in zip(turns, lists, strict=True) for _ in one]
        self.shuffle(turns)
        return [next(turn) for turn in turns]

    def event(self, kind: str, **fields: Any) -> dict[str, Any]:
        return {"type": kind, **fields, **self.pick({}, {}, {"providerMetadata": {"p": {"n": self.pick(1, 2, 3)}}})}

    def text(self, kind: str, id: str) -> list[Any]:
        deltas = [self.event(f"{kind}-delta", id=id, delta=f"{i}{id}") for i in self.some()]
        return [self.event(f"{kind}-start", id=id), *deltas, *self.pick([], [self.event(f"{kind}-end", id=id)])]

    def results(self, id: str) -> list[Any]:
        more = {}, {"preliminary": True}, {"providerExecuted": True}, {"toolMetadata": {"a": self.pick(1, 2)}}
        outputs = [
            self.event("tool-output-available", toolCallId=id, output=i, **self.pick(*more)) for i in self.some()
        ]
        return outputs + self.pick([], [], [self.event("tool-output-error", toolCallId=id, errorText="down")])

    def tool(self, id: str) -> list[Any]:
        call = {"toolCallId": id, "toolName": "t"}
        deltas = [{"type": "tool-input-delta", "toolCallId": id, "inputTextDelta": str(i)} for i in self.some()]
        invalid = [self.event("tool-input-error", **call, input="{", errorText="invalid")]
        whole = [self.event("tool-input-available", **call, input={}), *self.results(id)]
        return [self.event("tool-input-start", **call), *deltas, *self.pick([], invalid, whole)]

    def attempt(self) -> list[Any]:
        ids = {}, {"id": "0"}, {"id": "1"}, {"id": "0", "transient": True}
        data = [{"type": self.pick("data-x", "data-y"), "data": i, **self.pick(*ids)} for i in range(4)]
        values = [self.pick(i, None, [i], {str(i): i}, {"x": {str(i): i}}) for i in self.some()]
        metadata = [{"type": "message-metadata", "messageMetadata": {self.pick("a", "b"): one}} for one in values]
        texts = self.text("text", "0"), self.text("text", "1"), self.text("reasoning", "0")
        return self.mix(*texts, self.tool("0"), self.tool("1"), self.results("old"), data, metadata)

    def chunks(self) -> list[Any]:
        chunks = []
        for _ in range(3):
            chunks += [{"type": "start-step"}, *self.pick([], [*self.attempt(), {"type": "reset-step"}])]
            chunks += [*self.attempt(), {"type": "finish-step"}]
        # A stop can end a run anywhere.
        return chunks[: self.pick(None, self.randrange(len(chunks)))]

    def ag_ui(self) -> list[Any]:
        kinds = ("TEXT_MESSAGE_CONTENT", "0"), ("TEXT_MESSAGE_CHUNK", "1"), ("REASONING_MESSAGE_CONTENT", "0")
        texts = [[{"type": kind, "messageId": id, "delta": f"t{i}"} for i in self.some()] for kind, id in kinds]
        steps = "START", "ARGS", "ARGS", "END", "RESULT"
        tools = [[{"type": f"TOOL_CALL_{step}", "toolCallId": id, "delta": id} for step in steps] for id in "12"]
        states = [{"type": self.pick("STATE_SNAPSHOT", "MESSAGES_SNAPSHOT", "ACTIVITY_SNAPSHOT")} for _ in self.some()]
        body = [self.pick("data: a\n\n", 'data: {"text":"t"}\n\n', 'data: {"progress":1}\n\n') for _ in self.some()]
        # The writer stores a long event as text.
        events = self.mix(*texts, *tools, states, body)
        return [one if isinstance(one, str) else self.pick(one, one, f"data: {json.dumps(one)}\n\n") for one in events]


@pytest.mark.parametrize("title", [title for title, scenario in SCENARIOS.items() if "kept" in scenario])
def test_scenario(title: str) -> None:
    scenario = SCENARIOS[title]
    assert {run: kept_of(scenario["runs"][run]) for run in scenario["kept"]} == scenario["kept"]


@pytest.mark.parametrize("format", ["ai-sdk", "ag-ui"])
def test_kept_events_build_the_same_message_as_all(format: str) -> None:
    for seed in range(200):
        events = Dice(seed).chunks() if format == "ai-sdk" else Dice(seed).ag_ui()
        whole = message_of(events, format)
        assert message_of(kept_of([{"mainstem": "response", "format": format}, *events]), format) == whole, seed


def test_kept_events_do_not_grow_with_the_number_of_updates() -> None:
    kept = KeptEvents()
    for i in range(1000):
        for id in "ab":
            kept.add({"type": "tool-output-available", "toolCallId": id, "output": i, "preliminary": True})
        kept.add({"type": "data-draft", "id": "d", "data": i})
        kept.add({"type": "data-progress", "data": i, "transient": True})
        kept.add({"type": "message-metadata", "messageMetadata": {"draft": i}})
        kept.add({"type": "STATE_SNAPSHOT", "snapshot": i})
        assert len(kept.events()) == 4
