"""What an attempt keeps of the earlier ones. sdk/attempt-cases.json has the rules as data."""

import re
from collections.abc import Callable, Iterable
from typing import Any, Literal

from .fields import Json, present, type_of
from .formats import chunks_of_events, has_effect
from .kept_events import KeptEvents
from .records import Copies, Starts, begins_attempt, control_of, is_attempt, number_of

Cause = Literal["lost", "handover", "retry"]

STARTS = ("start", "RUN_STARTED")
ENDS = ("finish", "error", "abort", "RUN_FINISHED", "RUN_ERROR")
CALLS = ("tool-input-available", "TOOL_CALL_END")
RESULTS = ("tool-output-available", "tool-output-error", "tool-output-denied", "tool-input-error", "TOOL_CALL_RESULT")
_TOOL_EVENTS = (*CALLS, *RESULTS, "tool-approval-request", "tool-approval-response")
_HALF_INPUTS = ("tool-input-start", "tool-input-delta", "TOOL_CALL_START", "TOOL_CALL_ARGS")
_CONTENTS = ("text-delta", "file", "TEXT_MESSAGE_CONTENT", "TEXT_MESSAGE_CHUNK")
_BOUNDS = ("start-step", "finish-step", "message-metadata")
_TEXT_BOUND = re.compile(r"(text-|reasoning-|(?:TEXT_MESSAGE|REASONING|THINKING)\w*_)(start|end|START|END)")


class Calls:
    """Follows the tool calls in the events of a run."""

    def __init__(self, approved: Iterable[str] = ()) -> None:
        self.running = dict.fromkeys(approved)
        """The calls whose tools can be running, in their order."""
        self.waiting: dict[str, str] = {}
        """The calls that wait for the user, by the ID of their approval."""
        self._of_step: list[str] = []

    def add(self, event: Json) -> None:
        kind, id = event["type"], str(event.get("toolCallId"))
        if kind in CALLS:
            self.running[id] = None
            self._of_step.append(id)
        elif is_result(event):
            self._end([id])
        elif kind == "tool-approval-request":
            self.running.pop(id, None)
            self.waiting[event["approvalId"]] = id
        elif kind == "tool-approval-response":
            if (call := self.waiting.pop(event["approvalId"], None)) and event.get("approved"):
                self.running[call] = None
        elif kind in ("start-step", "reset-step"):
            self._end(self._of_step if kind == "reset-step" else [])
            self._of_step = []

    def _end(self, ids: list[str]) -> None:
        self.running = {id: None for id in self.running if id not in ids}
        self.waiting = {approval: id for approval, id in self.waiting.items() if id not in ids}


class Progress:
    """Takes all messages of the stream of a run."""

    def __init__(self, on_step: Callable[[bool], object] = lambda _: None) -> None:
        """`on_step` is called for each finished step, with whether it adds something to the answer."""
        self.number = 0
        """The number of the last attempt that has a message."""
        self.has_started = False
        """A model has been called. Before that, no approved tool can have run."""
        self._copies = Copies()
        self._starts = Starts()
        # The calls that the provider runs within a call of the model.
        self._of_provider: set[str] = set()
        self._kept = KeptEvents()
        # The events that an attempt would drop.
        self._rest: list[Json] = []
        self._on_step = on_step
        self._ends_with_pause = False

    @property
    def held(self) -> set[str]:
        """A kept call without a result has never started if it is one of these. Otherwise its outcome is unknown."""
        return self._starts.held

    @property
    def has_unfinished_content(self) -> bool:
        """The next attempt drops something that a reader has shown."""
        return any(event["type"] not in _BOUNDS for event in self._rest)

    @property
    def has_empty_step(self) -> bool:
        return self._dropped_types() == ["start-step"]

    def is_in_place(self, kept: list[Json]) -> bool:
        """Reports whether the stream shows no more than these events, so that their attempt needs no copy."""
        # Only after a pause is it certain that the sender has got no event that the stream lacks.
        if not self._ends_with_pause or self._dropped_types() not in ([], ["start-step"], ["finish-step"]):
            return False
        return kept == self._kept.events() and not (is_complete(kept) or interrupted_ids(kept, [*self.held]))

    def add(self, message: Any) -> None:
        self._ends_with_pause = control_of(message) == "pause"
        if begins_attempt(message):
            self.number = max(self.number, number_of(message) or self.number + 1)
        records = self._copies.add(message)
        if records:
            self._starts.add(records[0])
        if records and is_attempt(records[0]):
            self._kept, self._rest = KeptEvents(), records[1:]
            self._keep()
        elif records:
            self._add_event(message)

    def finished_steps(self) -> list[Json]:
        """Returns the events for an attempt that continues."""
        # The kept form of an activity is no valid event.
        events = [event for event in self._kept.events() if event["type"] != "ACTIVITY_SNAPSHOT"]
        events = _without_half_inputs(events)
        return events if has_end(events) else [*events, *_ends_of_open_texts(events)]

    def _dropped_types(self) -> list[str]:
        return [one["type"] for one in self._rest if one["type"] != "message-metadata" and not one.get("transient")]

    def _add_event(self, record: Any) -> None:
        kind, is_saved = type_of(record), control_of(record) in ("saved", "started")
        if not is_saved and (not kind or "mainstem" in record or record.get("preliminary")):
            return
        self.has_started = True
        # The last finish-step of an answer must not count, or the model would be asked to continue a whole answer.
        follows_step = bool(self._rest) and self._rest[-1]["type"] == "finish-step"
        if follows_step or is_saved:
            self._finish_step()
        if kind:
            self._rest.append(record)
        if kind in (*ENDS, "reset-step") or (kind in _TOOL_EVENTS and self._shows_effect(record)):
            self._finish_step()
        elif kind in STARTS:
            self._keep()

    # Reports whether a tool of the application can have run. Until then, the call of the model can be dropped whole.
    def _shows_effect(self, event: Json) -> bool:
        kind, id = event["type"], str(event.get("toolCallId"))
        if kind in (*CALLS, "tool-input-error"):
            (self._of_provider.add if event.get("providerExecuted") else self._of_provider.discard)(id)
        elif kind == "tool-approval-response":
            requests = (one for one in reversed(self._rest) if one["type"] == "tool-approval-request")
            id = next((one["toolCallId"] for one in requests if one["approvalId"] == event["approvalId"]), "")
        if event.get("providerExecuted") or id in self._of_provider:
            return False
        return kind in ("tool-output-available", "TOOL_CALL_RESULT") or id not in self.held

    def _finish_step(self) -> None:
        is_reset = any(event["type"] == "reset-step" for event in self._rest[-1:])
        self._on_step(not is_reset and any(event["type"] in _CONTENTS or has_effect(event) for event in self._rest))
        self._keep()

    def _keep(self) -> None:
        for event in self._rest:
            self._kept.add(event)
        self._rest = []


def is_result(event: object) -> bool:
    return isinstance(event, dict) and type_of(event) in RESULTS and not event.get("preliminary")


def has_end(events: list[Json]) -> bool:
    return any(event["type"] in ENDS for event in events)


def is_complete(events: list[Json]) -> bool:
    """Reports whether a run with these events needs no model."""
    return has_end(events) or bool(_calls_of(events, []).waiting)


def interrupted_ids(events: list[Json], approved: list[str]) -> list[str]:
    """Returns the calls without a result that wait for no user. `approved` are those of the continued message."""
    # A provider can send the result of its own tool in a later step.
    deferred = {one.get("toolCallId") for one in events if one["type"] in CALLS and one.get("providerExecuted")}
    return [] if has_end(events) else [id for id in _calls_of(events, approved).running if id not in deferred]


def _calls_of(events: list[Json], approved: list[str]) -> Calls:
    calls = Calls(approved)
    for chunk in chunks_of_events(events, "ag-ui", [{"toolCallId": id} for id in approved]):
        calls.add(chunk)
    return calls


def _without_half_inputs(events: list[Json]) -> list[Json]:
    whole, kept = set(), []
    for event in reversed(events):
        if event["type"] in (*CALLS, "tool-input-error"):
            whole.add(event.get("toolCallId"))
        if event["type"] not in _HALF_INPUTS or event.get("toolCallId") in whole:
            kept.append(event)
    return kept[::-1]


def _ends_of_open_texts(events: list[Json]) -> list[Json]:
    ends: dict[tuple[str, str], Json] = {}
    for event in events:
        if event["type"] in ("finish-step", "reset-step"):
            ends.clear()
        elif bound := _TEXT_BOUND.fullmatch(event["type"]):
            field, end = ("messageId", "END") if bound[2].isupper() else ("id", "end")
            key = bound[1], str(event.get(field))
            ends[key] = present({"type": bound[1] + end, field: event.get(field)})
            if bound[2] == end:
                del ends[key]
    # The reasoning of AG-UI encloses its messages.
    return sorted(ends.values(), key=lambda end: end["type"] in ("REASONING_END", "THINKING_END"))
