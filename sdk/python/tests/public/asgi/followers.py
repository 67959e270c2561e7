"""A tab that follows docs/design/tab-protocol.md, and the steps of the scenarios that use the routes."""

import json
from collections.abc import Callable
from typing import Any
from urllib.parse import urlencode

from calls import Call

from mainstem import Mainstem

View = dict[str, Any]


async def poll(worker: Any, after: str = "", path: str = "/chat/c/stream", **more: Any) -> Any:
    """Returns the response to a request that does not wait, or None for status 204."""
    call = await Call(worker, f"GET {path}?{urlencode({'after': after, 'changes': 1, 'wait': 0, **more})}")
    return None if call.status == 204 else json.loads(call.body)


async def state_of(client: Mainstem, chat: str) -> View:
    """Returns the state at the end of a log, as docs/design/chat-format.md describes it."""
    entries = (await client.page(f"{chat}/log", limit=1)).messages if await client.info(f"{chat}/log") else []
    return entries[-1].get("state", {}) if entries else {}


async def patch(worker: Any, body: object, path: str = "/chat/c/stream") -> int:
    return (await Call(worker, f"PATCH {path}", body=body)).status


def applied(page: View, view: View | None) -> View:
    """Returns what a tab shows after a response."""
    if not view or "keep" not in view:
        return view or page
    ids = [one["id"] for one in page["messages"]]
    end = ids.index(view["keep"]) + 1
    result = {key: value for key, value in view.items() if key not in ("keep", "deleted")}
    kept = [one for one in page["messages"][:end] if one["id"] not in view.get("deleted", ())]
    result["messages"] = kept + view["messages"]
    shown = {one["id"] for one in result["messages"] + view.get("waiting", [])}
    for name in "outcomes", "times", "attempts", "versions", "messageMetadata":
        old = {id: one for id, one in page.get(name, {}).items() if name == "messageMetadata" or id not in ids[end:]}
        result[name] = {id: one for id, one in (old | view.get(name, {})).items() if id in shown and one}
        if not result[name]:
            del result[name]
    return result


class Followers:
    """Tabs that have last asked after the first step of a scenario, and after the last two."""

    def __init__(self, summary: Callable[[list[View]], list[str]]) -> None:
        self.pages: list[View] = []
        self._summary = summary

    def patch_of(self, step: dict[str, Any]) -> Any:
        if "version" not in step:
            return step.get("patch")
        id, index = step["version"]
        return {"branch": self.pages[-1]["versions"][id]["branches"][index]}

    async def act(self, worker: Any, step: dict[str, Any]) -> None:
        for path, body in ("/chat/c/stream", self.patch_of(step)), ("/chat?id=c", step.get("patchListed")):
            assert body is None or await patch(worker, body, path) == step.get("status", 204)

    async def check(self, worker: Any, step: dict[str, Any]) -> None:
        whole = await poll(worker)
        for page in self.pages:
            view = await poll(worker, page["position"])
            shown = applied(page, view)
            # A run of the scenario can change the chat between two requests.
            assert shown == whole or shown["position"] != whole["position"]
            if "changes" in step and page is self.pages[-1]:
                fields = view and {**view, "messages": self._summary(view["messages"])}
                assert (fields and {key: fields.get(key) for key in step["changes"] or ()}) == step["changes"]
        self.pages = [*self.pages[:1], *self.pages[1:][-1:], whole]
        versions = {id: [one["index"], len(one["branches"])] for id, one in whole.get("versions", {}).items()}
        assert versions == step.get("versions", versions)
        for key in "metadata", "messageMetadata":
            assert key not in step or whole.get(key, {}) == step[key]
