"""The mock of providers.py serves the real packages, and refuses what their APIs refuse."""

from typing import Any

import aiohttp
import pytest
from providers import APIS, Json, Provider, Step, question

pytestmark = pytest.mark.tier("release")

SCRIPT = [[Step(reasons=True, searches_web=True, says="Wait.", calls=("search", "pay")), Step(says="Done.")]]
USER, SAID = {"role": "user", "content": question(0)}, {"role": "assistant", "content": "Wait."}
FUNCTION = {"name": "search", "arguments": "{}"}
CALL = {"type": "function_call", "call_id": "c", **FUNCTION}
OUTPUT = {"type": "function_call_output", "call_id": "c", "output": "found"}
REASONING = {"type": "reasoning", "id": "rs_0_0", "summary": []}
USE = {"type": "tool_use", "id": "call_0_0_0", "name": "search", "input": {}}
RESULT = {"role": "user", "content": [{"type": "tool_result", "tool_use_id": "call_0_0_0", "content": "found"}]}
THINKING = {"type": "thinking", "thinking": "Thought 0_0."}


@pytest.mark.parametrize(
    ("api", "messages", "cause"),
    [
        *((api, [USER, SAID], "ends with the assistant") for api in APIS.values()),
        *((api, [{"role": "user", "content": "A" * 400}], "Base64") for api in APIS.values()),
        ("responses", [USER, CALL, USER], "no result"),
        ("responses", [USER, OUTPUT], "no call"),
        ("responses", [USER, REASONING, CALL, OUTPUT], "lacks the item"),
        ("responses", [USER, {**REASONING, "encrypted_content": "x"}, USER], "signature"),
        ("responses", [USER, {**CALL, "id": "fc_0_0_0"}, OUTPUT], "lacks its reasoning"),
        ("chat", [USER, {**SAID, "tool_calls": [{"id": "c", "function": FUNCTION}]}, USER], "no result"),
        ("chat", [USER, {"role": "tool", "tool_call_id": "c", "content": "found"}], "no call"),
        ("messages", [USER, {**SAID, "content": [USE]}, USER, RESULT], "do not follow"),
        ("messages", [USER, {**SAID, "content": [THINKING, USE]}, RESULT], "signature"),
        ("messages", [USER, {**SAID, "content": [USE]}, RESULT], "lack their thinking"),
        ("messages", [USER, {**SAID, "content": ""}, USER], "empty"),
    ],
)
async def test_refusal(api: str, messages: list[Json], cause: str) -> None:
    path = next(path for path, one in APIS.items() if one == api)
    body = {"model": "m", "input" if api == "responses" else "messages": messages, "thinking": {"type": "adaptive"}}
    async with Provider(SCRIPT) as provider, aiohttp.request("POST", provider.url + path, json=body) as response:
        assert (response.status, len(provider.refusals)) == (400, 1)
        assert cause in (await response.json())["error"]["message"]


async def test_anthropic_gets_its_own_response_back() -> None:
    from anthropic import AsyncAnthropic

    async with Provider(SCRIPT) as provider, AsyncAnthropic(base_url=provider.url, api_key="dummy") as client:

        async def ask(*messages: Any) -> list[Json]:
            async with client.messages.stream(model="m", max_tokens=9, messages=messages) as stream:
                return [block.to_dict() for block in (await stream.get_final_message()).content]

        first = await ask(USER)
        results = [{"type": "tool_result", "tool_use_id": block["id"], "content": "found"} for block in first[-2:]]
        (last,) = await ask(USER, {**SAID, "content": first}, {**USER, "content": results})
        assert (len(first), first[0]["signature"], last["text"]) == (6, "signature_0_0", "Done. [0_1]")
