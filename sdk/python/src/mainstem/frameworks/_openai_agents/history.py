"""Builds the items of a chat, and the position of its loop, for the OpenAI Agents SDK.

The own messages of a step are entries with these fields:

    output   The items of a response. With `until`, OpenAI can read its reasoning only before this time.
    origin   With `output`, the model that has responded.
    goes_on  The loop has asked for another step after the last response.
    is_last  The loop has ended with the last response.
    kept     The items of the last response with its results, if the SDK has changed them.
    input    What a handoff has left of all items so far. It applies only within its answer. An item has
             `same` in place of a content that an earlier item has.
    refused  A guardrail has refused the "input" or the "output".

Later turns lack reasoning without `encrypted_content` after 29 days, because OpenAI would refuse the reference. With
`store=False`, they lack it at once.
"""

import hashlib
import json
import time
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from typing import Any

from agents import Agent, Handoff, RunConfig
from agents.models import get_default_model
from agents.models.fake_id import FAKE_RESPONSES_ID

from ..._chats.format.fields import Json
from ..._chats.format.formats import json_or_text
from ..._chats.format.input.readable import content_of
from ..._chats.format.prompts import steps_of
from ..._chats.format.results import approved_of
from ..._chats.format.seams import seam_of
from ...errors import InvalidRequestError
from .._content import calls_of, text_of
from .._loop import Step
from .._signatures import reasoning_of, signature_of
from ..openai import call_item_of, result_item_of

FRAMEWORK = "openai-agents"
CALL, RESULT = "function_call", "function_call_output"
_CONTENTS = ("content", "output")


@dataclass
class Response:
    """One response of the model, with the results of its calls."""

    output: list[Json]
    results: dict[str, Json] = field(default_factory=dict)
    decisions: dict[str, bool | None] = field(default_factory=dict)
    end: Json = field(default_factory=dict)
    """The fields of the entries that follow it."""
    is_of_run: bool = True
    has_expired: bool = False

    @property
    def calls(self) -> list[Json]:
        return [item for item in self.output if item.get("type") == CALL]

    @property
    def open_calls(self) -> list[Json]:
        return [call for call in self.calls if call["call_id"] not in self.results]

    def items(self) -> list[Json]:
        """Returns the items for a model. The SDK has the results that needed a decision after the others."""
        ids = [call["call_id"] for call in self.calls if call["call_id"] in self.results]
        ids.sort(key=lambda id: self.decisions.get(id) is not None)
        output = [item for item in self.output if item.get("type") != CALL or item["call_id"] in self.results]
        items: list[Json] = self.end.get("kept", [*output, *map(self.results.__getitem__, ids)])
        return _portable(items) if self.has_expired or _has_open_request(items) else items


def has_secret(entry: Json) -> bool:
    """The browser gets no item of a hosted tool, and none that the SDK or the application has changed."""
    if entry.get("type") == RESULT:
        return True
    is_hosted = any(item.get("type") not in ("message", "reasoning", CALL) for item in entry.get("output", ()))
    return is_hosted or "input" in entry or ("kept" in entry and "refused" not in entry)


def is_as_shown(step: Step) -> bool:
    """Reports whether the SDK has kept the text that the browser shows, and nothing else that affects the loop."""
    entries = step.own or []
    # A later attempt must see that its loop has ended.
    plain = {"output", "origin", "until", "goes_on", *(() if step.is_of_run else ["is_last"])}
    messages = [item for entry in entries for item in entry.get("output", ()) if item.get("type") == "message"]
    text = "".join(block.get("text", "") for message in messages for block in message["content"])
    return text == text_of(step.message["parts"]) and all(entry.keys() <= plain for entry in entries)


class History:
    def __init__(self, steps: list[Step], of_answer: Collection[int] = (), reopened: Collection[str] = ()) -> None:
        """`of_answer` has the positions of the steps of the current answer. The calls `reopened` lose their results."""
        self.answer: list[Response] = []
        self._all: list[Json | Response] = []
        for i, step in enumerate(steps):
            if step.message["role"] != "assistant":
                self._all.append(message_item_of(step.message))
            elif step.own is None:
                for parts in steps_of(step.message):
                    self._add(_converted(parts), parts, step, i in of_answer)
            else:
                for entry in step.own:
                    self._add_entry(self._without_earlier_step(entry), step, i in of_answer)
        for id in reopened if self.answer else ():
            self.answer[-1].results.pop(id, None)

    def items(self, *, with_answer: bool = True) -> list[Json]:
        items: list[Json] = []
        of_answer = {*map(id, self.answer)}
        for one in self._all:
            if id(one) in of_answer and not with_answer:
                break
            if isinstance(one, dict):
                items.append(one)
            elif id(one) in of_answer and "input" in one.end:
                items = _with_contents(one.end["input"], [*items, *one.items()])
            else:
                items += one.items()
        return with_distinct_ids(items)

    def agents(self, first: Agent[Any]) -> list[Agent[Any]]:
        """Returns the agent of each response of the answer, and then that of the next one."""
        targets = set()
        for one in (one for agent in _agents_from(first) for one in agent.handoffs):
            is_agent = isinstance(one, Agent)
            targets.add((Handoff.default_tool_name(one), one.name) if is_agent else (one.tool_name, one.agent_name))
        agents = [first]
        for response in self.answer:
            agents.append(agents[-1])
            for call in response.calls:
                # Of several handoffs in one response, only the first has this result.
                result = json_or_text(str(response.results.get(call["call_id"], {}).get("output")))
                if isinstance(result, dict) and (call["name"], str(result.get("assistant"))) in targets:
                    agents[-1] = agent_of(first, result["assistant"])
        return agents

    def origins(self, first: Agent[Any], config: RunConfig) -> dict[str, str]:
        """Returns the origin of each item by its ID. A handoff passes on all items of its answer, as in the SDK."""
        origins = (origin_of(agent, config) for agent in self.agents(first))
        same = {id(one) for one, origin in zip(self.answer, origins, strict=False) if one.end.get("origin") == origin}
        others = [one for one in self._all if isinstance(one, Response) and id(one) not in same]
        return {item["id"]: one.end.get("origin", "") for one in others for item in one.output if _is_of_openai(item)}

    # With version 0.30 of the SDK, 0.4.0 has stored a step with an agent as a tool in the entry of the next step.
    def _without_earlier_step(self, entry: Json) -> Json:
        key, last = "kept" if "kept" in entry else "output", self._all[-1] if self._all else None
        own = [call["call_id"] for call in last.calls] if key == "kept" and isinstance(last, Response) else []
        items = entry.get(key, [])
        ends = [i + 1 for i, item in enumerate(items) if item.get("type") == RESULT and item["call_id"] not in own]
        for one in reversed(self._all) if ends else ():
            if isinstance(one, Response) and items[ends[-1] - 1]["call_id"] in (call["call_id"] for call in one.calls):
                one.end = {"origin": one.end.get("origin", ""), "kept": items[: ends[-1]], "goes_on": True}
                return {**{name: entry[name] for name in entry if name != "input"}, key: items[ends[-1] :]}
        return entry

    def _add_entry(self, entry: Json, step: Step, is_of_answer: bool) -> None:
        if "output" in entry:
            has_expired = not is_of_answer and time.time() > entry.get("until", float("inf"))
            self._add(Response(entry["output"], has_expired=has_expired), step.message["parts"], step, is_of_answer)
        if entry.get("refused") == "input":
            while self._all and isinstance(self._all[-1], Response):
                self._all.pop()
            self.answer.clear()
        elif self._all and isinstance(last := self._all[-1], Response):
            last.end |= entry

    def _add(self, response: Response, parts: list[Json], step: Step, is_of_answer: bool) -> None:
        calls = {call["toolCallId"]: call for call in calls_of(parts)}
        for id in (call["call_id"] for call in response.calls if call["call_id"] in calls):
            response.decisions[id] = approved_of(calls[id])
            if result := step.results[id][0] if id in step.results else result_item_of(calls[id]):
                response.results[id] = result
        response.is_of_run = step.is_of_run
        self._all.append(response)
        self.answer += [response] * is_of_answer


def message_item_of(message: Any) -> Json:
    content = []
    for part in content_of(message["parts"]):
        url = str(part.get("url"))
        if part["type"] == "text":
            content.append({"type": "input_text", "text": part.get("text", "")})
        elif part["type"] == "file" and str(part.get("mediaType")).startswith("image/"):
            content.append({"type": "input_image", "image_url": url, "detail": "auto"})
        elif part["type"] == "file" and url.startswith("data:"):
            content.append({"type": "input_file", "file_data": url, "filename": part.get("filename") or "file"})
        elif part["type"] == "file":
            content.append({"type": "input_file", "file_url": url})
    is_text = [part["type"] for part in content] == ["input_text"]
    return {"role": message["role"], "content": content[0]["text"] if is_text else content}


def with_distinct_ids(items: list[Json]) -> list[Json]:
    """The SDK keeps only the last call with each ID, and some providers use the same IDs in each turn."""
    places = [i for i, item in enumerate(items) if item.get("type") == CALL]
    last = {items[i]["call_id"]: i for i in places}
    numbers, current, distinct = {place: number for number, place in enumerate(places)}, {}, []
    for i, item in enumerate(items):
        id = item.get("call_id")
        if i in numbers:
            current[id] = id if last[id] == i else f"{id}_h{numbers[i]}"
        distinct.append({**item, "call_id": current[id]} if current.get(id, id) != id else item)
    return distinct


def origin_of(agent: Agent[Any], config: RunConfig) -> str:
    """Returns a digest of the name of the model of an agent, with its API and server, or with its provider."""
    model = config.model or agent.model or get_default_model()
    # A provider can count its calls, or open a client in each one.
    if isinstance(model, str):
        return _digest([type(config.model_provider).__name__, model])
    name, url = getattr(model, "model", None), getattr(getattr(model, "_client", None), "base_url", "")
    return _digest([type(model).__name__, name if isinstance(name, str) else "", str(url)])


def for_model(items: list[Json], origins: dict[str, str], origin: str) -> list[Json]:
    """Omits the reasoning and the hosted tools of other models, because an API refuses what it has not made."""
    foreign = [item for item in items if origins.get(item.get("id", ""), origin) != origin]
    requests = {item.get("call_id") or item["id"] for item in foreign if item.get("type") != CALL}
    places = {*map(id, foreign)}
    kept = [item for item in items if (item.get("call_id") or item.get("approval_request_id")) not in requests]
    return [one for item in kept for one in (_portable([item]) if id(item) in places else [item])]


def without_contents(items: list[Json], earlier: list[Json]) -> list[Json]:
    """Returns the field `input`. Otherwise each handoff with a filter would store the whole chat again."""
    known = {_digest(item[key]) for item in earlier for key in _CONTENTS if key in item}
    stored = [dict(item) for item in items]
    for item in stored:
        if (key := next((one for one in _CONTENTS if one in item), None)) and _digest(item[key]) in known:
            item["same"] = [key, _digest(item.pop(key))]
    return stored


def agent_of(first: Agent[Any], name: object) -> Agent[Any]:
    for agent in _agents_from(first):
        if agent.name == name:
            return agent
    raise InvalidRequestError(f"The answer continues at the agent {name!r}. Add it to the handoffs.")


def _with_contents(stored: list[Json], earlier: list[Json]) -> list[Json]:
    known = {_digest(item[key]): item[key] for item in earlier for key in _CONTENTS if key in item}
    items = []
    for item in map(dict, stored):
        if "same" in item:
            key, digest = item.pop("same")
            # The message can have been deleted. A call needs its result in any case.
            if digest not in known and key == "content":
                continue
            item[key] = known.get(digest, "")
        items.append(item)
    return items


def _digest(value: object) -> str:
    return hashlib.sha256(json.dumps(value, sort_keys=True).encode()).hexdigest()[:16]


# The SDK itself adapts the items that it has built for another API.
def _is_of_openai(item: Json) -> bool:
    return item.get("id") not in (None, FAKE_RESPONSES_ID)


def _agents_from(first: Agent[Any]) -> list[Agent[Any]]:
    agents = [first]
    for agent in agents:
        for handoff in agent.handoffs:
            reference = getattr(handoff, "_agent_ref", None)
            target = reference() if reference else handoff
            agents += [target] if isinstance(target, Agent) and all(target is not one for one in agents) else []
    return agents


def _converted(step: list[Json]) -> Response:
    output: list[Json] = [*(reasoning_of(step, FRAMEWORK) or ())]
    # At the short form of a message, the SDK drops the reasoning before it, and sends the calls in a second one.
    if (text := text_of(step)) and (output or (any(map(seam_of, step)) and any(calls_of(step)))):
        content = [{"type": "output_text", "text": text, "annotations": []}]
        output.append({"type": "message", "role": "assistant", "status": "completed", "content": content})
    elif text:
        output.append({"role": "assistant", "content": text})
    return Response([*output, *_calls_of(step)])


def _calls_of(step: list[Json]) -> Iterator[Json]:
    for call in calls_of(step):
        signature = signature_of(call)
        yield {**call_item_of(call), **({"provider_data": {"thought_signature": signature}} if signature else {})}


# The result of a tool that the answer does not show, such as a shell, is lost if its step was interrupted.
def _has_open_request(items: list[Json]) -> bool:
    ended = {item.get("call_id") for item in items if item.get("type", "").endswith("_output")}
    ended |= {item.get("approval_request_id") for item in items}
    requests = (item.get("id") if item.get("type") == "mcp_approval_request" else item.get("call_id") for item in items)
    return any(id and id not in ended for id in requests)


# Returns the items that refer to nothing that OpenAI has stored.
def _portable(items: list[Json]) -> list[Json]:
    plain = [item for item in items if item.get("type", "message") in ("message", CALL, RESULT)]
    return [{key: value for key, value in item.items() if key != "id"} for item in plain]
