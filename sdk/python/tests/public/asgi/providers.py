"""A strict mock of three APIs for the real packages of providers: Responses, Chat Completions and Messages.

A script decides what the model says. The mock finds its place in the script from the prompt alone, so an equal prompt
gets an equal response, with equal IDs. It records each request, and refuses what the real API refuses.
"""

import json
import random
import re
from collections.abc import Awaitable, Callable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from aiohttp import web

Json = dict[str, Any]
APIS = {"/v1/responses": "responses", "/v1/chat/completions": "chat", "/v1/messages": "messages"}
FORBIDDEN = "FORBIDDEN"
"""A guardrail of a test looks for this word."""
FEATURES = ("reasoning", "web", "parallel", "screenshot", "pay", "finish", "forbidden")


@dataclass(frozen=True)
class Step:
    """One response of the model, in the order of these fields. Chat Completions has no reasoning and no web search."""

    reasons: bool = False
    searches_web: bool = False
    """The provider runs a tool of its own."""
    says: str = ""
    calls: tuple[str, ...] = ()
    """The names of the tools. Each call has one argument, `key`, such as "0_1_2" for turn, step and call."""


Script = Sequence[Sequence[Step]]
"""The steps of each turn. Turn N begins with the user message `question(N)`. After its last step, the model says so."""


def question(turn: int) -> str:
    return f"Question {turn}."


def seeded_script(seed: int, features: Sequence[str] = FEATURES) -> Script:
    """Returns two turns. "screenshot", "pay" and "finish" are tools, beside "search". "forbidden" is a last text."""
    dice = random.Random(seed)

    def has(feature: str, chance: float = 0.4) -> bool:
        return dice.random() < chance and feature in features

    def step(says: str, calls: Sequence[str] = ()) -> Step:
        return Step(has("reasoning", 0.6), has("web", 0.3), says, tuple(calls))

    def turn(count: int) -> list[Step]:
        tools = ["search", *(name for name in ("screenshot", "pay") if name in features)]
        sizes = [1 + has("parallel") + has("parallel", 0.2) for _ in range(count)]
        steps = [step(dice.choice(["", "Wait."]), dice.choices(tools, k=size)) for size in sizes]
        steps += [step("", ["finish"])] * has("finish", 0.25)
        return [*steps, *[step(FORBIDDEN)] * has("forbidden", 0.25), step("Done.")]

    return [turn(dice.randint(1, 3)), turn(dice.randint(0, 1))]


class RefusedError(Exception):
    pass


class Provider:
    """Give a client of OpenAI the base URL `url + "/v1"`, and one of Anthropic `url`."""

    def __init__(self, script: Script = ()) -> None:
        self.script = script
        self.prompts: list[Json] = []
        """The body of each request."""
        self.refusals: list[str] = []
        self.encrypts = True
        """Otherwise, reasoning of Responses is only a reference to what OpenAI has stored."""
        self.is_lenient = False
        """A prompt may end with the assistant, as some APIs allow."""
        self.is_deaf = False
        """Requests fail and leave no trace, as if their process had died before it sent them."""
        self.on_point: Callable[[str], Awaitable[None]] | None = None
        """Each response waits for it at "model 0_1 begins", and before each further block and its end."""

    async def __aenter__(self) -> "Provider":
        self._runner = web.ServerRunner(web.Server(self._serve, handler_cancellation=True), shutdown_timeout=0.01)
        await self._runner.setup()
        await web.TCPSite(self._runner, "127.0.0.1", 0).start()
        self.url = f"http://127.0.0.1:{self._runner.addresses[0][1]}"
        return self

    async def __aexit__(self, *_: object) -> None:
        await self._runner.cleanup()

    async def _serve(self, request: web.BaseRequest) -> web.StreamResponse:
        api, body = APIS[request.path], json.loads(await request.content.read())
        if self.is_deaf:
            return _refusal("The sender is dead.")
        self.prompts.append(body)
        try:
            _CHECKS[api](body, self._step_of)
        except RefusedError as error:
            if not (self.is_lenient and "ends with the assistant" in str(error)):
                self.refusals.append(f"{error} {json.dumps(body)}")
                return _refusal(str(error))
        key, step = self._next(body)
        whole, blocks = _RESPONSES[api](body["model"], key, step)
        for item in () if self.encrypts else whole.get("output", ()):
            item.pop("encrypted_content", None)
        await self._reach(f"model {key} begins")
        if not body.get("stream"):
            return web.json_response(whole)
        response = web.StreamResponse(headers={"Content-Type": "text/event-stream"})
        # A client that a later test collects could not close a connection of this event loop.
        response.force_close()
        try:
            await response.prepare(request)
            for i, events in enumerate(blocks):
                if i:
                    await self._reach(f"model {key} has sent {i} of {len(blocks)}")
                await response.write("".join(map(_sse, events)).encode())
        except ConnectionError:
            pass
        return response

    async def _reach(self, point: str) -> None:
        if self.on_point:
            await self.on_point(point)

    # Each response has its key in a text or in a call.
    def _next(self, body: Json) -> tuple[str, Step]:
        text = json.dumps(body.get("input") or body["messages"])
        turn = max(map(int, re.findall(r"Question (\d+)\.", text)), default=0)
        if forced := _forced_tool(body):
            count = len(set(re.findall(rf"call_{turn}_(f\d+)_", text)))
            return f"{turn}_f{count}", Step(calls=(forced,))
        index = max(map(int, re.findall(rf"(?:call_|ws_|\[){turn}_(\d+)", text)), default=-1) + 1
        return f"{turn}_{index}", self._step_of(f"{turn}_{index}")

    def _step_of(self, key: str) -> Step:
        match = re.search(r"(\d+)_(\d+)", key)
        steps = self.script[int(match[1])] if match and int(match[1]) < len(self.script) else ()
        return steps[int(match[2])] if match and int(match[2]) < len(steps) else Step(says="The script has ended.")


def _refusal(text: str) -> web.Response:
    return web.json_response({"type": "error", "error": {"type": "invalid_request_error", "message": text}}, status=400)


def _sse(event: Json | str) -> str:
    if isinstance(event, str):
        return f"data: {event}\n\n"
    return (f"event: {event['type']}\n" if "type" in event else "") + f"data: {json.dumps(event)}\n\n"


def _forced_tool(body: Json) -> str | None:
    choice = body.get("tool_choice")
    if choice == "required" or (isinstance(choice, dict) and choice.get("type") == "any"):
        return "search"
    return choice.get("function", choice).get("name") if isinstance(choice, dict) else None


def _calls(key: str, step: Step) -> Iterator[tuple[str, str, str]]:
    """Returns the ID, the name and the arguments of each call."""
    return ((f"call_{key}_{i}", name, f'{{"key":"{key}_{i}"}}') for i, name in enumerate(step.calls))


def _pieces(key: str, step: Step) -> list[str]:
    return [f"{step.says} ", f"[{key}]"]


# Each of the next three functions returns the whole response, and its events in blocks.


def _of_responses(model: str, key: str, step: Step) -> tuple[Json, list[list[Any]]]:
    output: list[Json] = []
    head = {"id": f"resp_{key}", "object": "response", "created_at": 1, "model": model, "output": []}
    head |= {"parallel_tool_calls": True, "tool_choice": "auto", "tools": [], "status": "in_progress"}
    blocks: list[list[Json]] = [[{"type": "created", "response": head}]]

    def add(item: Json, empty: Json, *events: tuple[str, Json]) -> None:
        place = {"output_index": len(output)}
        blocks[-1].append({"type": "output_item.added", **place, "item": {**item, **empty}})
        blocks[-1] += [{"type": kind, **place, "item_id": item["id"], **fields} for kind, fields in events]
        blocks[-1].append({"type": "output_item.done", **place, "item": item})
        blocks.append([])
        output.append(item)

    if step.reasons:
        part, at = {"type": "summary_text", "text": f"Thought {key}."}, {"summary_index": 0}
        add(
            {"id": f"rs_{key}", "type": "reasoning", "summary": [part], "encrypted_content": f"signature_{key}"},
            {"summary": [], "encrypted_content": None},
            ("reasoning_summary_part.added", {**at, "part": {**part, "text": ""}}),
            ("reasoning_summary_text.delta", {**at, "delta": part["text"]}),
            ("reasoning_summary_text.done", {**at, "text": part["text"]}),
            ("reasoning_summary_part.done", {**at, "part": part}),
        )
    if step.searches_web:
        action = {"type": "search", "query": "weather"}
        item = {"id": f"ws_{key}", "type": "web_search_call", "status": "completed", "action": action}
        add(item, {"status": "in_progress"}, ("web_search_call.completed", {}))
    if step.says:
        part = {"type": "output_text", "text": "".join(_pieces(key, step)), "annotations": []}
        at = {"content_index": 0}
        add(
            {"id": f"msg_{key}", "type": "message", "role": "assistant", "status": "completed", "content": [part]},
            {"status": "in_progress", "content": []},
            ("content_part.added", {**at, "part": {**part, "text": ""}}),
            *(("output_text.delta", {**at, "delta": piece, "logprobs": []}) for piece in _pieces(key, step)),
            ("output_text.done", {**at, "text": part["text"], "logprobs": []}),
            ("content_part.done", {**at, "part": part}),
        )
    for id, name, arguments in _calls(key, step):
        item = {"id": id.replace("call", "fc"), "type": "function_call", "call_id": id, "name": name}
        add(
            {**item, "arguments": arguments, "status": "completed"},
            {"arguments": "", "status": "in_progress"},
            ("function_call_arguments.delta", {"delta": arguments}),
            ("function_call_arguments.done", {"name": name, "arguments": arguments}),
        )
    details = {"input_tokens_details": {"cached_tokens": 0}, "output_tokens_details": {"reasoning_tokens": 0}}
    usage = {"input_tokens": 1, "output_tokens": 1, "total_tokens": 2, **details}
    whole = {**head, "status": "completed", "output": output, "usage": usage}
    blocks[-1].append({"type": "completed", "response": whole})
    for i, event in enumerate(event for block in blocks for event in block):
        event.update(type=f"response.{event['type']}", sequence_number=i)
    return whole, blocks


def _of_chat(model: str, key: str, step: Step) -> tuple[Json, list[list[Any]]]:
    head = {"id": f"chatcmpl_{key}", "created": 1, "model": model}
    usage = {"prompt_tokens": 1, "completion_tokens": 1, "total_tokens": 2}
    reason = "tool_calls" if step.calls else "stop"

    def chunk(delta: Json, reason: str | None = None) -> Json:
        choice = {"index": 0, "delta": delta, "finish_reason": reason}
        return {**head, "object": "chat.completion.chunk", "choices": [choice]}

    calls = [
        {"id": id, "type": "function", "function": {"name": name, "arguments": arguments}}
        for id, name, arguments in _calls(key, step)
    ]
    pieces = _pieces(key, step) if step.says else []
    blocks: list[list[Any]] = [[chunk({"content": piece}) for piece in pieces]] if pieces else []
    blocks += [[chunk({"tool_calls": [{"index": i, **call}]})] for i, call in enumerate(calls)]
    blocks.append([{**chunk({}, reason), "usage": usage}, "[DONE]"])
    blocks[0].insert(0, chunk({"role": "assistant"}))
    message = {"role": "assistant", "content": "".join(pieces) or None, **({"tool_calls": calls} if calls else {})}
    choice = {"index": 0, "message": message, "finish_reason": reason}
    return {**head, "object": "chat.completion", "choices": [choice], "usage": usage}, blocks


def _of_messages(model: str, key: str, step: Step) -> tuple[Json, list[list[Any]]]:
    content: list[Json] = []
    usage = {"input_tokens": 1, "output_tokens": 1}
    head = {"id": f"msg_{key}", "type": "message", "role": "assistant", "model": model, "content": [], "usage": usage}
    blocks: list[list[Json]] = [[{"type": "message_start", "message": head}]]

    def add(block: Json, empty: Json, *deltas: Json) -> None:
        at = {"index": len(content)}
        blocks[-1].append({"type": "content_block_start", **at, "content_block": {**block, **empty}})
        blocks[-1] += [{"type": "content_block_delta", **at, "delta": delta} for delta in deltas]
        blocks[-1].append({"type": "content_block_stop", **at})
        blocks.append([])
        content.append(block)

    def add_call(kind: str, id: str, name: str, arguments: str) -> None:
        block = {"type": kind, "id": id, "name": name, "input": json.loads(arguments)}
        add(block, {"input": {}}, {"type": "input_json_delta", "partial_json": arguments})

    if step.reasons:
        thought, signature = {"thinking": f"Thought {key}."}, {"signature": f"signature_{key}"}
        deltas = {"type": "thinking_delta", **thought}, {"type": "signature_delta", **signature}
        add({"type": "thinking", **thought, **signature}, {"thinking": "", "signature": ""}, *deltas)
    if step.searches_web:
        add_call("server_tool_use", f"srvtoolu_{key}", "web_search", '{"query":"weather"}')
        page = {"type": "web_search_result", "url": "https://example.com/", "title": "Rain", "encrypted_content": "x"}
        add({"type": "web_search_tool_result", "tool_use_id": f"srvtoolu_{key}", "content": [page]}, {})
    if step.says:
        deltas = ({"type": "text_delta", "text": piece} for piece in _pieces(key, step))
        add({"type": "text", "text": "".join(_pieces(key, step))}, {"text": ""}, *deltas)
    for call in _calls(key, step):
        add_call("tool_use", *call)
    end = {"stop_reason": "tool_use" if step.calls else "end_turn", "stop_sequence": None}
    blocks[-1] += [{"type": "message_delta", "delta": end, "usage": usage}, {"type": "message_stop"}]
    return {**head, **end, "content": content}, blocks


_RESPONSES = {"responses": _of_responses, "chat": _of_chat, "messages": _of_messages}


def _require(condition: object, text: str) -> None:
    if not condition:
        raise RefusedError(text)


def _blocks(content: Any, kinds: Sequence[str]) -> list[Json]:
    """Checks the content of a message or a result, and returns it as a list."""
    _require(isinstance(content, str | list), "A content is neither a text nor a list.")
    blocks = [{"type": kinds[0], "text": content}] if isinstance(content, str) else content
    for block in blocks:
        _require(isinstance(block, dict) and block.get("type") in kinds, f"This content must be one of {kinds}.")
        # The real APIs accept this up to their context window, and charge for it.
        _require(not re.search(r"[\w+/]{200}", block.get("text", "")), "A text contains a file in Base64.")
    return blocks


def _check_responses(body: Json, step_of: Callable[[str], Step]) -> None:
    items = [{"role": "user", "content": body["input"]}] if isinstance(body["input"], str) else body["input"]
    inputs = ("input_text", "input_image", "input_file")
    ids = [item["id"] for item in items if item.get("id")]
    _require(len(ids) == len(set(ids)), "Two items have the same ID.")
    waiting: list[str] = []
    for item, after in zip(items, [*items[1:], {}], strict=True):
        kind, id = item.get("type", "message"), item.get("id") or ""
        _require("provider_data" not in item, "An item has the unknown field provider_data.")
        if kind == "reasoning":
            key = id.removeprefix("rs_")
            is_stored = body.get("store") is not False and item.get("encrypted_content") is None
            _require(id.startswith("rs_") and step_of(key).reasons, f"The reasoning {id!r} does not exist.")
            _require(is_stored or item.get("encrypted_content") == f"signature_{key}", f"{id} lacks its signature.")
            _require(key in (after.get("id") or ""), f"{id} lacks the item that follows it.")
        elif made := re.fullmatch(r"(?:msg|fc|ws)_(\d+_\d+)(?:_\d+)?", id):
            _require(not step_of(made[1]).reasons or f"rs_{made[1]}" in ids, f"{id} lacks its reasoning.")
        if kind == "message":
            _blocks(item["content"], ("output_text", "refusal") if item["role"] == "assistant" else inputs)
        elif kind == "function_call":
            _require(isinstance(item["arguments"], str), "The arguments of a call are no text.")
            waiting.append(item["call_id"])
        elif kind == "function_call_output":
            _require(item["call_id"] in waiting, f"The result {item['call_id']} has no call.")
            waiting.remove(item["call_id"])
            _blocks(item["output"], inputs)
    _require(not waiting, f"The calls {waiting} have no result.")
    last = items[-1] if items else {}
    _require(last.get("role", "assistant") != "assistant" or "output" in last, "The prompt ends with the assistant.")


def _check_chat(body: Json, _: object) -> None:
    waiting: list[str] = []
    for message in body["messages"]:
        role, content, calls = message["role"], message.get("content"), message.get("tool_calls")
        if role == "tool":
            _require(message["tool_call_id"] in waiting, f"The result {message['tool_call_id']} follows no call.")
            waiting.remove(message["tool_call_id"])
        else:
            _require(not waiting, f"The calls {waiting} have no result.")
            _require(calls != [], "tool_calls is empty.")
            _require(all(isinstance(one["function"]["arguments"], str) for one in calls or ()), "Bad arguments.")
            waiting = [call["id"] for call in calls or ()]
        if not (calls and content is None):
            _blocks(content, ("text", "image_url", "file", "input_audio") if role == "user" else ("text", "refusal"))
    _require(not waiting, f"The calls {waiting} have no result.")
    _require(body["messages"] and body["messages"][-1]["role"] != "assistant", "The prompt ends with the assistant.")


def _check_messages(body: Json, step_of: Callable[[str], Step]) -> None:
    inputs = ("text", "image", "document")
    outputs = ("text", "thinking", "redacted_thinking", "tool_use", "server_tool_use", "web_search_tool_result")
    # The API joins consecutive messages of one role.
    turns: list[tuple[str, list[Json]]] = []
    for message in body["messages"]:
        role = message["role"]
        _require(role in ("user", "assistant"), f"A message has the role {role}.")
        blocks = _blocks(message["content"], (*inputs, "tool_result") if role == "user" else outputs)
        _require(blocks and all(one["text"].strip() for one in blocks if "text" in one), "A content is empty.")
        turns.append((role, [*turns.pop()[1], *blocks] if turns and turns[-1][0] == role else blocks))
    _require(turns and turns[-1][0] == "user", "The prompt ends with the assistant.")

    def values(blocks: list[Json], kind: str, field: str) -> list[Any]:
        return [block.get(field) for block in blocks if block["type"] == kind]

    ids = [id for _, blocks in turns for id in values(blocks, "tool_use", "id")]
    _require(len(ids) == len(set(ids)), "Two calls have the same ID.")
    _require(all(re.fullmatch(r"[\w-]+", id, re.ASCII) for id in ids), "The ID of a call has other characters.")
    waiting: list[str] = []
    for _, blocks in turns:
        results = values(blocks[: len(waiting)], "tool_result", "tool_use_id")
        _require(sorted(results) == sorted(waiting), f"The results of {waiting} do not follow their calls.")
        _require(results == values(blocks, "tool_result", "tool_use_id"), "A result has no call.")
        waiting = values(blocks, "tool_use", "id")
        _require(all(isinstance(one, dict) for one in values(blocks, "tool_use", "input")), "An input is no object.")
        searches = values(blocks, "web_search_tool_result", "tool_use_id")
        _require(searches == values(blocks, "server_tool_use", "id"), "A web search and its result do not match.")
        for content in values(blocks, "tool_result", "content"):
            _blocks(content or [], inputs)
        for block in (block for block in blocks if block["type"] == "thinking"):
            key = str(block.get("signature")).removeprefix("signature_")
            _require(block["thinking"] == f"Thought {key}.", "A thinking block lacks its signature.")
    calls = values(turns[-2][1], "tool_use", "id") if len(turns) > 1 else []
    if calls and step_of(calls[-1]).reasons and body.get("thinking", {}).get("type", "disabled") != "disabled":
        _require(values(turns[-2][1], "thinking", "signature"), "The last calls lack their thinking block.")


_CHECKS = {"responses": _check_responses, "chat": _check_chat, "messages": _check_messages}
