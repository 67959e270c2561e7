"""What an adapter tells its run about the loop of its framework, and what it gets back in a later attempt or turn.

    def stream(agent, run):
        loop = Loop(run, "name-of-framework")
        return loop.watch(values_of(agent, loop))

    async def values_of(agent, loop):
        history = [... for step in await loop.history()]    own messages where they exist, converted ones elsewhere
        for each step:
            await loop.next_step()                          before each call of the model
            yield "text"
            loop.hold()
            yield ToolCall(...)                             all calls, when the response is whole
            await loop.keep([response])
            for each tool that ends:
                loop.hold()
                yield ToolResult(...)
                await loop.keep_result(id, [result])

Call `hold`, `keep` and `keep_result` in the generator, between its values and before the event that ends the answer.
Messages are JSON values that only the adapter reads. Keep no user messages, because the chat has them.
If building them can fail, pass a function that returns them. Its error costs only these messages.
"""

from collections.abc import AsyncGenerator, Collection
from contextlib import aclosing
from typing import Any, TypeVar

from .. import ModelRun
from .._chats.run.memory import CanTake, HasSecret, Messages, Step, join_steps
from ._versions import warn_if_untested

__all__ = ["Loop", "Step", "join_steps"]

T = TypeVar("T")


class Loop:
    def __init__(
        self, run: ModelRun, framework: str, has_secret: HasSecret = lambda _: True, *, starts_tools: bool = False
    ) -> None:
        """Only an adapter with the same name of a `framework` gets the messages back.

        `has_secret` reports whether a message can have content of the application that the browser does not get. Only
        backends can read such a message, and its storage takes a further request.

        With `starts_tools`, the adapter calls `start_tool` before each tool. A crash before the first one then drops
        the call of the model whole, and no call counts as unknown that has never started.
        """
        warn_if_untested("pydantic-ai-slim" if framework == "pydantic-ai" else framework)
        self._starts_tools = starts_tools
        self._run = run
        self._call = run._call
        self._framework, self._has_secret = framework, has_secret
        self.is_first = not self._call._has_had_loop
        """No other agent has run in this attempt."""

    async def watch(self, values: AsyncGenerator[T, None]) -> AsyncGenerator[T, None]:
        """Returns the values of the adapter. Meanwhile, a hand-over waits for `next_step`, or for the end of the grace.

        If the application changes, drops or delays a value, the rest of the attempt keeps no messages.
        """
        with self._call.following(self._framework, self._has_secret, starts_tools=self._starts_tools):
            async with aclosing(values):
                async for value in values:
                    self._call.expect(value)
                    yield value

    async def history(self, messages: list[Any] | None = None, *, can_take: CanTake | None = None) -> list[Step]:
        """Returns `run.messages`, or a changed copy, as steps, oldest first. Call it before the first `keep`.

        A step has own messages only while its texts and calls are unchanged. Its results are separate, because they
        can come from a browser, a denial or an interruption. A call of the last step can be open, as in `run.messages`.
        To repeat interrupted calls, find them in the `message` of the last steps, where they have their error.
        The pieces of a continued text are separate steps; see `join_steps`.

        An application can change its model or its version of the framework at any time. So `can_take` gets each step
        with own messages. Unless it returns True, the step loses them, also after an error.
        """
        given: list[Any] = self._run.messages if messages is None else messages
        return await self._call.for_model(self._call.recall(given, can_take))

    def hold(self) -> None:
        """Holds the next values back until `keep` or `keep_result`, so that a crash leaves all of them or none.

        Wait for nothing in between.
        """
        self._call.hold()

    async def release(self) -> None:
        """Ends `hold` without messages."""
        await self.keep_result("", [])

    async def keep(self, messages: Messages) -> None:
        """Stores the messages for all texts, reasoning and calls since the last `keep`. Their results are not included.

        Pass no messages for values that the framework has taken back. Without such values, the messages are hidden
        from the user, and become a part of the previous step: they follow its response in `Step.own`.
        """
        await self._call.for_model(self._call.keep(messages, None))

    async def keep_result(self, call_id: str, messages: Messages) -> bool:
        """Stores the messages for the result, error or denial that the adapter has just yielded for a call.

        Returns False if it cannot, as for a result that the user does not see.
        """
        return await self._call.for_model(self._call.keep(messages, call_id))

    async def start_tool(self, call_id: str) -> None:
        """Returns when the tool may start. The run must have all values of the response, and its `keep`.

        `repeated_ids` has the calls of an earlier attempt that have never got here. It raises an error after a stop.
        """
        await self._call.for_model(self._call.start_tool(call_id))

    async def add_late(self, result: object) -> None:
        """Passes on the value for the result of a tool that has outlasted a stop, when the generator can yield none.

        It counts only while the generator is still closing.
        """
        await self._call.for_model(self._call.add_late(result))

    def expect_again(self, call_ids: Collection[str]) -> None:
        """Says that the tools of these calls are still to start, although each has a result that says it waits.

        It also takes a call whose denial comes next. Until `run.save`, the next attempt can get the decision again.
        """
        self._call.expect_again(call_ids)

    @property
    def is_leaving(self) -> bool:
        """A hand-over waits for `next_step`."""
        return self._call.is_leaving

    def report_cut(self) -> None:
        """Says that a response certainly lacks its end. It raises an error if the run retries its model."""
        if self._call.retries_model:
            raise ConnectionError("The response of the model has ended before its last event.")

    async def next_step(self, *, keeps_text: bool = True) -> None:
        """Says that the loop has checked its conditions for stopping, and is about to call the model.

        The run must have all values of the earlier steps, so a framework with a task of its own first waits with
        `Gate.catch_up`. After a hand-over or a stop, it does not return: it raises `CancelledError` or `ClosedError`.
        While a call has no result, as for a model within a tool, a hand-over goes on waiting.
        Without `keeps_text`, the next attempt lacks the text after the last call or result.
        """
        await self._call.for_model(self._call.next_step(keeps_text))
