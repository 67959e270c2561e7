"""What an attempt keeps. The JavaScript package runs the same cases."""

import json
from dataclasses import astuple
from typing import Any

import pytest

from mainstem._chats.attempts.tally import LeaseEnd, Tally
from mainstem._chats.format.events import Events
from mainstem._chats.format.progress import Progress, interrupted_ids, is_complete

from cluster import ROOT

CASES = json.loads((ROOT / "sdk" / "attempt-cases.json").read_text())
CALL = {"type": "tool-input-available", "toolCallId": "c", "toolName": "pay", "input": {}}


def progress_of(records: list[Any], tally: Tally | None = None) -> Progress:
    progress = Progress((tally := tally or Tally()).add_step)
    for record in records:
        tally.add(record)
        progress.add(record)
    return progress


@pytest.mark.parametrize("title", CASES)
def test_shared_case(title: str) -> None:
    case = CASES[title]
    progress = progress_of(case["records"], tally := Tally())
    if given := case.get("next"):
        found = tally.next(LeaseEnd(given["end"], given["shared"]), given["maxAttempts"])
        assert dict(zip(["cause", "right", "lostInRow", "isLast"], astuple(found), strict=True)) == given["want"]
    if given := case.get("pause"):
        assert tally.pause_after(given["took"], given["asked"], given["random"]) == given["want"]
    kept = progress.finished_steps()
    interrupted = interrupted_ids(kept, case.get("approved", [])) if progress.has_started else []
    assert [id for id in interrupted if id in progress.held] == case.get("unstarted", [])
    interrupted = [id for id in interrupted if id not in progress.held]
    assert (kept, interrupted, is_complete(kept)) == (case["kept"], case["interrupted"], case["complete"])


def test_ag_ui_keeps_whole_calls_and_closes_its_messages() -> None:
    def event(kind: str, id: str, **more: str) -> dict[str, str]:
        return {"type": kind, "toolCallId" if kind.startswith("TOOL") else "messageId": id, **more}

    begun = [{"type": "RUN_STARTED"}, event("REASONING_START", "r"), event("REASONING_MESSAGE_START", "r")]
    whole = [event("TOOL_CALL_START", "c", toolCallName="pay"), event("TOOL_CALL_END", "c")]
    half = event("TOOL_CALL_START", "d", toolCallName="pay")
    kept = progress_of([*begun, half, *whole, event("TEXT_MESSAGE_START", "t")]).finished_steps()
    assert kept == [*begun, *whole, event("REASONING_MESSAGE_END", "r"), event("REASONING_END", "r")]
    assert interrupted_ids(kept, []) == ["c"]


@pytest.mark.parametrize(
    ("story", "cause", "spent"),
    [
        ("", "lost", 1),
        ("step", "handover", 0),
        ("step lost step lost step", "handover", 2),
        ("handover handover", "handover", 3),
        ("handover handover step handover", "handover", 1),
    ],
)
def test_limit_counts_lost_attempts_and_fruitless_ones_in_a_row(story: str, cause: Any, spent: int) -> None:
    records = []
    for number, word in enumerate(story.split(), 2):
        records += [CALL] if word == "step" else [{"mainstem": "attempt", "number": number, "cause": word}] * 2
    progress_of(records, tally := Tally())
    assert [tally.next(LeaseEnd(cause), limit).right == "usual" for limit in (spent, spent + 1)] == [False, True]


@pytest.mark.parametrize("last", [[], [{"type": "abort"}]])
def test_end_keeps_the_earlier_events_if_a_copy_is_cut(last: list[Any]) -> None:
    events, start = Events(), {"type": "start"}
    for record in start, CALL, {"mainstem": "attempt", "number": 2, "kept": 2}, start, *last:
        events.add(record)
    assert (events.joined(), events.attempts) == ([start, CALL, *last], 2)
