"""The sessions that releases have stored open whole, and can be continued, also those of the JavaScript package.

RECORD=COMMIT writes the sample of this version. sdk/js/test/released/sessions.ts describes its form.
"""

import copy
import os
import uuid
from pathlib import Path
from typing import Any

import pytest
from samples import read_samples, read_streams, restore_streams, write_sample

from mainstem import Mainstem
from mainstem.sessions import ClaudeSessionStore, OpenAISession

from cluster import ROOT, Cluster

DIRECTORY = Path(__file__).with_name("released") / "sessions"
SAMPLES = read_samples(DIRECTORY, ROOT / "sdk/js/test/released/sessions")
PROJECT = "-srv-app"


def key_of(id: str, subpath: str = "") -> dict[str, str]:
    return {"project_key": PROJECT, "session_id": id} | ({"subpath": subpath} if subpath else {})


def items(*texts: str) -> list[dict[str, str]]:
    return [{"role": "user", "content": text} for text in texts]


def entry(id: str, text: str = "text") -> dict[str, Any]:
    return {"type": "user", "uuid": id, "timestamp": "2026-01-31T12:00:00.000Z", "message": items(text)[0]}


class Sessions:
    """The sessions of both SDKs in a new folder."""

    def __init__(self, client: Mainstem) -> None:
        self.client, self.prefix = client, f"released/{uuid.uuid4().hex}/"
        self.claude = ClaudeSessionStore(client, prefix=f"{self.prefix}claude/")

    def openai(self, id: str) -> OpenAISession:
        return OpenAISession(self.client, id, prefix=f"{self.prefix}openai/")

    async def show(self, openai_ids: list[str]) -> dict[str, Any]:
        transcripts = {}
        for id in [one["session_id"] for one in await self.claude.list_sessions(PROJECT)]:
            subpaths = ["", *await self.claude.list_subkeys(key_of(id))]
            transcripts[id] = {subpath: await self.claude.load(key_of(id, subpath)) for subpath in subpaths}
        return {
            "openai": {id: await self.openai(id).get_items() for id in openai_ids},
            "claude": transcripts,
            "summaries": {one["session_id"]: one["data"] for one in await self.claude.list_session_summaries(PROJECT)},
        }


if os.environ.get("RECORD"):

    async def test_record(cluster: Cluster, client: Mainstem) -> None:
        sessions = Sessions(client)
        claude, openai = sessions.claude, sessions.openai
        # The key ".." cannot be a segment, so the name has its hash.
        ids = ["plain", "a/ä", "..", "popped", "compacted", "large"]
        for id in ids:
            await openai(id).add_items(items("A", "B ä 😀"))
        await openai("popped").pop_item()
        await openai("popped").add_items(items("C"))
        await openai("compacted")._atomic_replace_items(items("summary"))  # The SDK calls it by this name.
        await openai("large").add_items(items("ä" * 10 + "x" * 66_000))

        for id in "plain", "..", "imported", "long title":
            await claude.append(key_of(id), [entry("e1", "Hello ä 😀"), entry("e2")])
        batch = [entry("e3"), {"type": "custom-title", "customTitle": "Café"}]
        await claude.append(key_of("plain"), batch)
        for subpath in "subagents/agent-1", "~hashed":
            await claude.append(key_of("plain", subpath), [entry("s1")])
        await claude.append(key_of("imported"), [entry("e1", "again")])
        await claude.append(key_of("long title"), [{"type": "custom-title", "customTitle": "t" * 1000}])

        streams, shown = await read_streams(cluster, client, sessions.prefix), await sessions.show(ids)
        await write_sample(DIRECTORY, {"language": "python", "streams": streams, "shown": shown, "batch": batch})


@pytest.mark.parametrize("source", SAMPLES)
async def test_opens_and_continues_the_sessions(source: str, cluster: Cluster, client: Mainstem) -> None:
    sample, sessions = SAMPLES[source], Sessions(client)
    await restore_streams(cluster, sessions.prefix, sample["streams"])
    is_own = sample["language"] == "python"
    want = copy.deepcopy(sample["shown"]) | ({} if is_own else {"summaries": {}})
    assert await sessions.show([*want["openai"]]) == want

    if is_own:
        # The title in the batch has no UUID, so the transcript would have it twice.
        await sessions.claude.append(key_of("plain"), sample["batch"])
    new = {"type": "user", "uuid": "today"}
    for id, stored in want["openai"].items():
        assert await sessions.openai(id).pop_item() == stored.pop()
        await sessions.openai(id).add_items(items("today"))
        stored.extend(items("today"))
    for id, transcripts in want["claude"].items():
        for subpath, entries in transcripts.items():
            await sessions.claude.append(key_of(id, subpath), [new])
            entries.append(new)
    assert await sessions.show([*want["openai"]]) == want
