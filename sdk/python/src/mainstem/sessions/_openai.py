"""The `Session` of the OpenAI Agents SDK."""

from collections.abc import Mapping
from typing import Any

from .._chats.log.log import Log
from .._client import Mainstem
from ..errors import InvalidRequestError
from ..frameworks._versions import warn_if_untested
from ._items import Items, add, check_options, copy_of, last_entries
from ._names import folder_of, segment_of


class OpenAISession:
    """A session for the OpenAI Agents SDK.

    It has the methods that this SDK calls: `get_items`, `add_items`, `pop_item` and `clear_session`. The object has
    no state, so you can create one for each request.

    ```python
    result = await Runner.run(agent, text, session=OpenAISession(mainstem, session_id))
    ```

    Args:
        prefix: The session folder, with a trailing slash. Give each user their own.

            ```python
            session = OpenAISession(mainstem, "trip", prefix=path("users/{}/openai/", user.id))
            ```
        ttl_seconds: A session expires after being idle for this long. The value applies only to new sessions. With
            `None`, the [rules](guides/rules.md) of the server decide.
        session_settings: The SDK's `SessionSettings` for this session. Their `limit` is the default number of items
            that `get_items` returns.
    """

    def __init__(
        self,
        mainstem: Mainstem,
        session_id: str,
        *,
        prefix: str = "openai-sessions/",
        ttl_seconds: int | None = None,
        session_settings: Any = None,
    ) -> None:
        warn_if_untested("openai-agents")
        ttl_seconds = check_options(mainstem, ttl_seconds)
        # With a missing ID, all conversations would share one session.
        if session_id == "":
            raise InvalidRequestError("session_id is empty. Pass the ID of the conversation.")
        if isinstance(session_settings, Mapping):
            from agents import SessionSettings

            session_settings = SessionSettings(**session_settings)
        self.session_id = session_id
        self.session_settings = session_settings
        self._items = Items(mainstem, folder_of(prefix) + segment_of(session_id), ttl_seconds)

    async def get_items(self, limit: int | None = None) -> list[Any]:
        """Returns the last `limit` items, oldest first."""
        if limit is None and self.session_settings:
            limit = self.session_settings.limit
        if not isinstance(limit, int | None):
            raise InvalidRequestError(f"limit is {limit!r}. Pass an int, or None.")
        return await self._items.read(limit) if limit is None or limit > 0 else []

    async def add_items(self, items: list[Any]) -> None:
        """Stores all items or none."""
        copies = copy_of(items)

        async def append(log: Log) -> None:
            add(log, copies)

        if copies:
            await self._items.change(append)

    async def pop_item(self) -> Any:
        """Removes and returns the last item, or returns None. Concurrent calls get different items."""

        async def pop(log: Log) -> Any:
            for entry in await last_entries(log, 1):
                log.state["head"] = entry.get("parent")
                return entry["item"]
            return None

        return await self._items.change(pop)

    async def clear_session(self) -> None:
        """Deletes the stream of the session."""
        await self._items.delete()

    # OpenAIResponsesCompactionSession looks for this name. Without it, the SDK clears the session and then adds the
    # items, and a crash between these steps loses the conversation.
    async def _atomic_replace_items(self, items: list[Any]) -> bool:
        copies = copy_of(items)

        async def replace(log: Log) -> None:
            log.state["head"] = None
            add(log, copies)

        await self._items.change(replace)
        return True
