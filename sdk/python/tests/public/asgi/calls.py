"""Calls an application as a server does, without a connection."""

import asyncio
import json
import re
from collections.abc import AsyncIterator, Iterable
from typing import Any

from starlette.responses import StreamingResponse

SSE = "text/event-stream"


class Call:
    """One request. The client reads the body only while `reads` is set."""

    def __init__(
        self,
        app: Any,
        line: str,
        headers: dict[str, str] | None = None,
        spec: str = "2.3",
        body: object = None,
        **scope: Any,
    ) -> None:
        method, target = line.split(" ")
        path, _, query = target.partition("?")
        headers = {**({} if body is None else {"content-type": "application/json"}), **(headers or {})}
        data = body if isinstance(body, bytes) else json.dumps(body).encode() * (body is not None)
        scope.setdefault("query_string", query.encode())
        raw = [(key.encode(), value.encode()) for key, value in headers.items()]
        scope |= {"type": "http", "asgi": {"spec_version": spec}, "method": method, "path": path, "headers": raw}
        self.status, self.headers, self.body, self.is_complete = 0, {}, b"", False
        self.reads, self.left = asyncio.Event(), asyncio.Event()
        self.reads.set()
        self._spec, self.request = spec, [{"type": "http.request", "body": data}]
        self.task = asyncio.create_task(app(scope, self._receive, self._send))

    def __await__(self) -> Any:
        yield from self.task.__await__()
        return self

    async def _receive(self) -> dict[str, Any]:
        if self.request:
            return self.request.pop()
        await self.left.wait()
        return {"type": "http.disconnect"}

    async def _send(self, message: dict[str, Any]) -> None:
        if self.left.is_set() and self._spec == "2.4":
            raise OSError("the client has left")
        if message["type"] == "http.response.start":
            self.status, self.headers = message["status"], {k.decode(): v.decode() for k, v in message["headers"]}
            return
        await self.reads.wait()
        self.body += message["body"]
        self.is_complete = not message.get("more_body")


def streaming(chunks: Iterable[bytes | Exception], media_type: str = SSE) -> StreamingResponse:
    async def body() -> AsyncIterator[bytes]:
        for chunk in chunks:
            if isinstance(chunk, Exception):
                raise chunk
            yield chunk

    return StreamingResponse(body(), media_type=media_type, headers={"Set-Cookie": "session=1"})


def numbers(body: bytes) -> list[int]:
    return [int(number) for number in re.findall(rb"<(\d+)>", body)]
