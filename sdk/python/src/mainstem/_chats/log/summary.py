"""The title, the time and the state of a chat."""

import re
from contextlib import suppress

from ..._client import Mainstem
from ..._messages import encode
from ..._reader import StreamEntry
from ...errors import InvalidRequestError, MainstemError, NotFoundError
from ..format.messages import build
from ..format.results import tools_of
from .browser_input import calls_awaiting_browser
from .log import TITLE_BYTES_MAX, Log
from .tree import deleted_ids, last_nodes


async def summary_of(log: Log) -> dict[str, str]:
    """Returns the labels of a log. An empty value removes its label."""
    title = (log.state.get("title") or {}).get("text", "")
    times = {label: log.state.get(label) or "" for label in ("time", "timeRun")}
    metadata = encode(log.state["metadata"]).decode() if log.state.get("metadata") else ""
    run, state = log.run.get("id", ""), await _state_of(log)
    # Version 0.2.0 keeps the label needsResult, so it names the run for which it is valid.
    state, needs_result = ("needs-approval", run or "none") if state == "needs-result" else (state, "")
    return {"title": title, "run": run, "state": state, "needsResult": needs_result, "metadata": metadata, **times}


async def keep_time(log: Log, mainstem: Mainstem, name: str) -> None:
    """Gives a chat that version 0.2.0 has changed last the time that the list shows, before a write replaces it."""
    if log.head is None or (log.state.get("time") and log.state.get("timeRun") == log.run.get("id")):
        return
    # A proxy can permit only the paths of streams. The application then has no list either.
    with suppress(MainstemError):
        async for stream in mainstem.list(f"{name}/", shallow=True):
            if stream.name.endswith("/log"):
                log.state.update(time=time_of(stream), timeRun=log.run.get("id"))


def time_of(log: StreamEntry) -> str:
    """Returns the time of the last message. Version 0.2.0 stores none, so its last write stands for it."""
    labels = log.labels or {}
    stored = with_milliseconds(labels.get("time", "")) if labels.get("timeRun") == labels.get("run") else None
    return stored or with_milliseconds(log.last_write_at or log.created_at) or ""


def with_milliseconds(time: str) -> str | None:
    """Returns a time in UTC with three digits of a second, so that times sort as texts. It is None for another text."""
    match = re.fullmatch(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d+))?Z", time)
    return f"{match[1]}.{(match[2] or '').ljust(3, '0')[:3]}Z" if match else None


async def rename(log: Log, title: str) -> None:
    is_text = isinstance(title, str) and title.strip() and title == title.encode(errors="replace").decode()
    if not is_text or len(title.encode()) > TITLE_BYTES_MAX:
        raise InvalidRequestError(f"The title is invalid. Pass a text of 1 to {TITLE_BYTES_MAX} bytes.")
    if log.head is None:
        raise NotFoundError("The chat does not exist. Check its name.")
    log.state["title"] = {"text": title}


async def _state_of(log: Log) -> str:
    if "entry" in log.run:
        return "running"
    for node in await last_nodes(log, 1):
        if node.id in await deleted_ids(log):
            return "idle"
        if node.steps[-1].get("outcome") in ("failed", "lost"):
            return "failed"
        calls = tools_of(build(node.id, node.steps)[0]) if node.steps[-1].get("outcome") != "stopped" else []
        if any(call.get("state") == "approval-requested" for call in calls):
            return "needs-approval"
        is_open = any(call.get("state") in ("input-available", "approval-responded") for call in calls)
        return "needs-result" if is_open and calls_awaiting_browser(node) else "idle"
    return ""
