"""The work for a long answer, and the bytes of its preliminary results."""

import sys
import tracemalloc
from collections.abc import Callable
from typing import Any

import pytest

from mainstem._chats.format.kept_events import KeptEvents
from mainstem._chats.format.messages import build
from mainstem._chats.format.previews import Previews

pytestmark = pytest.mark.tier("release")


def call(i: int) -> list[Any]:
    return [
        {"type": "tool-input-available", "toolCallId": f"{i}", "toolName": "t", "input": {}},
        {"type": "data-progress", "id": f"{i}", "data": i},
    ]


def step(i: int) -> list[Any]:
    return [
        {"type": "start-step"},
        {"type": "text-start", "id": f"{i}"},
        {"type": "text-delta", "id": f"{i}", "delta": "Next."},
        {"type": "text-end", "id": f"{i}"},
        *call(i),
        {"type": "tool-approval-request", "toolCallId": f"{i}", "approvalId": f"{i}"},
        {"type": "tool-approval-response", "approvalId": f"{i}", "approved": True},
        {"type": "tool-output-available", "toolCallId": f"{i}", "output": i},
        {"type": "finish-step"},
    ]


def run(events: list[Any]) -> list[Any]:
    return [{"type": "run", "format": "ai-sdk"}, {"type": "end", "outcome": "finished", "events": events}]


def check(entries: list[Any], parts: int) -> None:
    message, is_valid = build("a", entries)
    assert (message and len(message["parts"]), is_valid) == (parts, True)


def open_one_run(steps: range) -> None:
    check(run([event for i in steps for event in step(i)]), 4 * len(steps))


def open_a_run_for_each_step(steps: range) -> None:
    def results(i: int) -> object:
        return {"type": "results", "results": [{"toolCallId": f"{i}", "state": "output-error"}]}

    check([entry for i in steps for entry in (*run(call(i)), results(i))], 2 * len(steps))


def open_runs_of_ag_ui(steps: range) -> None:
    def events(i: int) -> list[Any]:
        return [
            {"type": "TOOL_CALL_RESULT", "toolCallId": f"{i - 1}", "content": ""},
            {"type": "TOOL_CALL_START", "toolCallId": f"{i}", "toolCallName": "t"},
            {"type": "TOOL_CALL_END", "toolCallId": f"{i}"},
        ]

    check([entry for i in steps for entry in run(events(i))], len(steps))


def keep(steps: range, *more: object) -> None:
    kept = KeptEvents()
    for event in (event for i in steps for event in (*step(i), *more)):
        kept.add(event)


def keep_with_resets(steps: range) -> None:
    keep(steps, {"type": "reset-step"})


def lines_of(work: Callable[[], None]) -> int:
    count, earlier = 0, sys.gettrace()

    def trace(*_: object) -> Any:
        nonlocal count
        count += 1
        return trace

    sys.settrace(trace)
    try:
        work()
    finally:
        sys.settrace(earlier)
    return count


@pytest.mark.parametrize("load", [open_one_run, open_a_run_for_each_step, open_runs_of_ag_ui, keep, keep_with_resets])
def test_four_times_the_steps_take_at_most_five_times_the_lines(load: Callable[[range], None]) -> None:
    assert lines_of(lambda: load(range(400))) <= 5 * lines_of(lambda: load(range(100)))


def test_delta_does_not_copy_the_text_before_it() -> None:
    kept, text = KeptEvents(), "x" * 1_000_000
    kept.add({"type": "text-delta", "id": "t", "delta": text})
    tracemalloc.start()
    kept.add({"type": "text-delta", "id": "t", "delta": "y"})
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    assert peak < len(text)
    assert kept.events() == kept.events() == [{"type": "text-delta", "id": "t", "delta": f"{text}y"}]


def preview(output: object, id: str = "c") -> dict[str, Any]:
    return {"type": "tool-output-available", "toolCallId": id, "output": output, "preliminary": True}


@pytest.mark.parametrize(
    ("length", "count", "seconds", "sent"), [(10, 100, 0, 100), (8600, 1000, 10, 23), (100_000, 36_000, 3600, 78)]
)
def test_bytes_of_preliminary_results_are_bounded(length: int, count: int, seconds: int, sent: int) -> None:
    previews, event = Previews(), preview("x" * length)
    assert sum(len(previews.add(event, i * seconds / count)) for i in range(count)) == sent


def test_preliminary_results_replace_each_other_and_keep_their_place() -> None:
    def after(*events: Any) -> list[Any]:
        previews = Previews()
        return [one for event in (preview("x" * 100_000), *events) for one in previews.add(event, 0)][1:]

    final, text = {"type": "tool-output-available", "toolCallId": "c", "output": 3}, {"type": "text-start", "id": "t"}
    inherited, other = {"providerExecuted": True}, preview(1, "other")
    assert after(preview(1) | inherited, preview(2), text, other, final) == [text, other, final | inherited]
    for event in {"type": "finish-step"}, {"type": "tool-output-denied", "toolCallId": "c"}:
        assert after(preview(1), preview(2), event) == [preview(2), event]
