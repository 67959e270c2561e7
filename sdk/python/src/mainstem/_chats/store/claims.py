"""Decides which tab runs an open call of a browser's tool.

A claim is an empty stream with a TTL, so the clock of the nodes ends it, and its renewals neither grow the log nor wake
other tabs. Its content type names the tab, so one PUT creates it, renews it or is refused. To read the holder from
the stream would renew the claim of a tab that is gone.
"""

import re

from ... import _times
from ...errors import ConflictError, InvalidRequestError
from ..log.browser_input import calls_awaiting_browser
from ..log.log import Log
from ..log.tree import deleted_ids, last_nodes
from .chat import Chat


async def claim(chat: Chat, call_id: object, tab: object) -> None:
    """Takes or renews the claim. Raises `ConflictError` if another tab has it, or if the call needs no result."""
    if not (isinstance(call_id, str) and isinstance(tab, str) and re.fullmatch("[A-Za-z0-9_-]{1,64}", tab)):
        remedy = "Pass the ID of a tool call, and a tab ID of 1 to 64 letters, digits, - or _ in the field page."
        raise InvalidRequestError(f"The claim is invalid. {remedy}")

    # The ID of a call can be long, and a later answer can use it again. So the name has its place in the chat.
    async def name_in(log: Log) -> str:
        is_followed = await chat.runs.end(log) and log.waiting
        for node in [] if is_followed else await last_nodes(log, 1):
            index = calls_awaiting_browser(node).get(call_id)
            if index is not None and node.id not in await deleted_ids(log):
                return f"{chat.name}/claims/{node.first}-{index}"
        raise ConflictError("The chat does not wait for a result of this tool call.")

    name = await chat.read(name_in)
    # A content type has no case.
    headers = {"Content-Type": f"application/vnd.mainstem.claim.{tab.encode().hex()}"}
    try:
        await chat.mainstem.create(name, ttl_seconds=_times.CLAIM_SECONDS, headers=headers)
    except ConflictError as error:
        if error.reason != "CONFIG_MISMATCH":
            raise
        raise ConflictError("Another tab runs this tool call.") from None
    # The claim of another tab can have expired after that tab has stored its result.
    await chat.read(name_in)
