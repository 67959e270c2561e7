"""A text file without a declared charset reaches a model with both packages."""

import base64
import json
from typing import Any

import pytest
from test_javascript import JavaScript, client, js, node  # noqa: F401

from mainstem.frameworks import anthropic, openai

pytestmark = pytest.mark.tier("release")

# ruff: noqa: F811
TABLE = "city;amount\r\nKöln;12,50 €\r\n„Šibenik“;3\r\n"
OMITTED = "[A file of the type application/vnd.ms-excel is omitted, because the model cannot read it.]"
CASES = [
    *(("text/csv", TABLE.encode(charset), f"[File a.csv]\n{TABLE}") for charset in ("utf-8", "utf-8-sig", "utf-16")),
    ("application/csv", TABLE.encode(), f"[File a.csv]\n{TABLE}"),
    ("application/vnd.ms-excel", b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1\0\0", OMITTED),
]


async def test_model_gets_the_rows_of_a_table(js: JavaScript, name: str) -> None:
    for i, (media_type, data, wanted) in enumerate(CASES):
        url = f"data:{media_type};base64,{base64.b64encode(data).decode()}"
        file = {"type": "file", "mediaType": media_type, "filename": "a.csv", "url": url}
        messages: list[Any] = [{"id": "q", "role": "user", "parts": [file]}]
        result = await js("postToProvider", f"{name}/{i}/", "chat", {"messages": messages})
        assert json.loads(result["request"])["messages"] == [{"role": "user", "content": wanted}]
        assert openai.messages_of(messages) == [{"role": "user", "content": wanted}]
        assert json.dumps(wanted) in json.dumps(anthropic.prompt_of(messages))


def test_provider_gets_no_key_of_the_application() -> None:
    messages = [{"id": "q", "role": "user", "parts": [{"type": "file", "mediaType": "image/png", "url": "up/a.png"}]}]
    for prompt in openai.messages_of(messages), anthropic.prompt_of(messages):
        assert "image/png is omitted" in json.dumps(prompt)


@pytest.mark.parametrize("name", ["langgraph", "openai_agents"])
def test_agent_gets_a_note_for_an_empty_file(name: str) -> None:
    messages_of = pytest.importorskip(f"mainstem.frameworks.{name}").messages_of
    file = {"type": "file", "mediaType": "text/csv", "url": "data:text/csv;base64,"}
    prompt = str(messages_of([{"id": "q", "role": "user", "parts": [file]}]))
    assert "text/csv is omitted" in prompt
    assert "data:" not in prompt
