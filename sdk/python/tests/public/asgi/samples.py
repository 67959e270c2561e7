"""The streams of a sample: what a release has stored, and its copy for today's package.

sdk/js/test/released/streams.ts describes their form.
"""

import asyncio
import base64
import json
import os
from pathlib import Path
from typing import Any
from urllib.parse import quote, urlencode

import aiohttp
from yarl import URL

from mainstem import Mainstem

from cluster import ROOT, Cluster

JSON = "application/json"


def read_samples(*directories: Path) -> dict[str, Any]:
    """Returns the samples by their language and their commit."""
    samples = {}
    for directory in directories:
        paths = sorted(directory.glob("*.json"))
        assert paths or os.environ.get("RECORD"), directory
        samples |= {f"{path.relative_to(ROOT).parts[1]}-{path.stem}": json.loads(path.read_text()) for path in paths}
    return samples


async def write_sample(directory: Path, sample: dict[str, Any]) -> None:
    text = json.dumps(sample, ensure_ascii=False)
    for start in '{"name": ', '{"history": ', '"shown": ':
        text = text.replace(f" {start}", f"\n{start}")
    await asyncio.to_thread((directory / f"{os.environ['RECORD']}.json").write_text, text + "\n")


async def _request(
    cluster: Cluster, method: str, name: str, headers: dict[str, str], body: bytes | None = None
) -> tuple[Any, bytes]:
    url = URL(f"{cluster.urls[0]}/v1/stream/{name}", encoded=True)  # A name has its escapes already.
    headers = {"Authorization": f"Bearer {cluster.api_key}", **headers}
    async with aiohttp.request(method, url, headers=headers, data=body) as response:
        assert response.ok, (method, name, await response.read())
        return response.headers, await response.read()


async def read_streams(cluster: Cluster, client: Mainstem, prefix: str) -> list[dict[str, Any]]:
    streams = []
    async for entry in client.list(prefix):
        stream = {"name": entry.name.removeprefix(prefix)}
        stream |= {key: getattr(entry, key) for key in ("closed", "close_reason", "ttl_seconds", "labels")}
        if entry.content_type == JSON:
            stream["messages"] = [message async for message in client.messages(entry.name, live=False)]
        else:
            stream["bytes"] = base64.b64encode((await _request(cluster, "GET", entry.name, {}))[1]).decode()
        streams.append(stream)
    return streams


async def restore_streams(cluster: Cluster, prefix: str, streams: list[dict[str, Any]]) -> None:
    """Creates the streams below another prefix. The lease of an attempt that was alive then expires, as in a crash."""
    for stream in streams:
        name, messages = prefix + stream["name"], stream.get("messages")
        as_type = {"Content-Type": "application/octet-stream" if messages is None else JSON}
        settings = {
            "Stream-TTL": stream.get("ttl_seconds", 86_400),
            "Stream-Labels": urlencode(stream.get("labels", {}), quote_via=quote),
        }
        await _request(cluster, "PUT", name, as_type | {key: str(value) for key, value in settings.items() if value})

        chat, is_lease, _ = name.partition(".runs/")
        # A lease stream has the whole name of its chat. A job is bound to its stream, and has an append of its own.
        if is_lease:
            messages = [{**messages[0], "chat": chat}, *messages[1:]]
        if messages and "job" in messages[0]:
            incarnation = (await _request(cluster, "HEAD", name, {}))[0]["Stream-Incarnation"]
            first, *messages = messages
            first = {**first, "job": {**first["job"], "incarnation": incarnation}}
            await _request(cluster, "POST", name, as_type, json.dumps([first]).encode())
        if messages != []:
            body = base64.b64decode(stream["bytes"]) if messages is None else json.dumps(messages).encode()
            lease = {"Stream-Lease": "1"} if is_lease and not stream["closed"] else {}
            await _request(cluster, "POST", name, as_type | lease, body)
        if stream["closed"]:
            reason = stream.get("close_reason") or "request"
            await _request(cluster, "POST", name, {"Stream-Closed": "true", "Stream-Close-Reason": reason})
