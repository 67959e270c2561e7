"""What the earlier attempts have stored of a run, and the answer that they give to the model."""

from dataclasses import dataclass, field

from ... import parts
from ..format.fields import Json
from ..format.messages import build
from ..format.progress import interrupted_ids
from ..format.records import Format
from ..format.results import UNSTARTED_TEXT, approved_of, name_of, tools_of, with_results

INTERRUPTED_TEXT = "The server stopped while this tool was running. It is unknown whether the call took effect."


@dataclass
class Taken:
    id: str
    format: Format
    events: list[Json]
    """The answer so far."""
    notes: list[Json]
    """The own messages of a framework."""
    continues: str | None
    """The ID of the message that the run writes, unless it is that of the run."""
    waits: bool
    """The log can have the request as a waiting one. Otherwise it has the run."""
    has_started: bool
    """A model has been called."""
    held: set[str]
    """The calls whose tools have certainly not started."""
    unstarted: set[str]
    """Those of them that `events` has without a result."""
    has_empty_step: bool
    """The stream has the start of the next step."""
    _errors: dict[str, str] = field(default_factory=dict)

    def interrupt(self, continued: Json | None) -> list[parts.InterruptedCall]:
        """Returns the calls without a result, and gives them an error in `answer`."""
        decisions = parts.decisions_of([continued] if continued else [])
        ids = interrupted_ids(self.events, [one.call.id for one in decisions if one.is_approved])
        calls = {call["toolCallId"]: call for call in tools_of(self._build(continued))}
        self._errors = {id: UNSTARTED_TEXT if id in self.unstarted else INTERRUPTED_TEXT for id in ids if id in calls}
        return [
            parts.InterruptedCall(id, name_of(call), call.get("input"), is_approved=approved_of(call) is True)
            for id, call in ((id, calls[id]) for id in self._errors)
        ]

    def error_of(self, id: str) -> str:
        """Returns the error of an interrupted call."""
        return self._errors[id]

    def answer(self, continued: Json | None) -> Json | None:
        """Returns None if the earlier attempts have added nothing that a model could continue."""
        return self._build(continued) if self.events or self._errors else None

    def _build(self, continued: Json | None) -> Json | None:
        steps: list[Json] = [{"type": "message", "message": continued}] if continued else []
        steps += [{"type": "run", "format": self.format}, {"type": "end", "events": self.events, "outcome": "finished"}]
        answer = build(self.continues or self.id, steps)[0]
        if not answer or all(part["type"] == "step-start" for part in answer["parts"]):
            return None
        errors = []
        for call in tools_of(answer):
            if text := self._errors.get(call["toolCallId"]):
                error = {"toolCallId": call["toolCallId"], "state": "output-error", "errorText": text}
                errors.append({**error, "approval": {}} if "approval" in call else error)
        return with_results(answer, errors)
