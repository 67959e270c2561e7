"""Runs an agent of the OpenAI Agents SDK.

The SDK resumes a run from a `RunState`, which has the application's context and so must not be stored. This module
builds that state from the chat instead. To complete a step, a model that repeats its calls runs for one turn.
"""

import inspect
from collections.abc import AsyncGenerator, AsyncIterator, Collection, Mapping, Sequence
from contextlib import aclosing, suppress
from dataclasses import replace
from typing import Any

from agents import (
    Agent,
    FunctionTool,
    InputGuardrailTripwireTriggered,
    Model,
    RunConfig,
    RunContextWrapper,
    RunHooks,
    RunState,
    ToolApprovalItem,
    ToolsToFinalOutputResult,
    TResponseInputItem,
)
from agents.run_config import DEFAULT_MAX_TURNS
from openai.types import responses

from .. import ModelRun, parts
from .._chats.format.fields import Json
from .._chats.format.prompts import prompt_of
from ..errors import InvalidRequestError
from ._attempts import is_of_answer, repeated_ids, stored
from ._loop import Loop, Step, join_steps
from ._openai_agents.answer import Answer, Parts
from ._openai_agents.history import FRAMEWORK, History, Response, agent_of, has_secret, is_as_shown
from .openai import result_item_of

__all__ = ["messages_of", "stream"]


def messages_of(messages: Sequence[Mapping[str, Any]]) -> list[TResponseInputItem]:
    """Returns messages of a chat as the input of a run. It omits the calls without a result."""
    return History([Step(message) for message in prompt_of([dict(one) for one in messages])]).items()


async def stream(
    agent: Agent[Any],
    run: ModelRun,
    *,
    idempotent: Collection[str] = (),
    run_config: RunConfig | None = None,
    **options: Any,
) -> AsyncGenerator[parts.AnswerPart, None]:
    """Runs an agent of the OpenAI Agents SDK for `format="parts"`.

    Further keyword arguments, such as `context`, go to `Runner.run_streamed`.

    Each user message begins at the agent that you pass. An approval continues at the agent that has asked for it,
    also after a handoff. `max_turns` begins anew after an approval, because each decision is a request of its own.

    Approvals work only for function tools. If a hosted tool or an agent within a tool asks for one, the answer
    fails. The browser gets the calls of function tools and handoffs, but not those of hosted tools.

    In later turns, the model gets the SDK's own items, with reasoning and hosted tools. Another model gets only their
    texts, calls and results. A model does not get a text or a result that a guardrail has refused. The browser has got
    such a text already, and keeps it in the failed answer.

    A later attempt [lacks the context](chat-behaviour.md#what-a-later-attempt-gets), and calls `on_agent_start` again.

    Args:
        run_config: The configuration for the run of the agent.
        idempotent: As in [`pydantic_ai.stream`](#pydantic_aistream).
    """
    loop = Loop(run, FRAMEWORK, has_secret, starts_tools=True)
    attempt = _Attempt(agent, run, loop, run_config or RunConfig(), options)
    async with aclosing(loop.watch(attempt.parts(repeated_ids(run, idempotent)))) as values:
        async for value in values:
            yield value


class _Attempt:
    def __init__(self, agent: Agent[Any], run: ModelRun, loop: Loop, config: RunConfig, options: Json) -> None:
        self._first = agent
        self._run = run
        self._loop = loop
        self._config = config
        self._options = options
        self._hooks = options.get("hooks")
        context = options.pop("context", None)
        self._context = context if isinstance(context, RunContextWrapper) else RunContextWrapper(context)
        self._has_ended = self._has_old_results = False

    async def parts(self, repeated: list[str]) -> Parts:
        steps = join_steps(await self._loop.history(), is_as_shown)
        of_answer = {i for i, step in enumerate(steps) if is_of_answer(self._run, step.message)}
        history = self._history = History(steps, of_answer, repeated)
        phases = [self._run_calls(repeated), self._check_stop()] if history.answer else []
        for phase in *phases, self._go_on():
            async with aclosing(phase):
                if not self._has_ended:
                    async for part in phase:
                        yield part

    # Completes the last step.
    async def _run_calls(self, repeated: list[str]) -> Parts:
        run, last = self._run, self._history.answer[-1]
        if run.attempt > 1 and "refused" in last.end:
            raise InvalidRequestError("A guardrail has refused the output of the agent. Ask again.")
        self._has_ended = run.attempt > 1 and "is_last" in last.end and self._loop.is_first
        await self._check_input()
        agent = self._history.agents(self._first)[-2]
        decisions = parts.decisions_of(run.messages)
        for decision in decisions:
            details = decision.details if isinstance(decision.details, dict) else {}
            agent = agent_of(agent, details.get("agent", agent.name))
        # The SDK asks for an approval after the other tools of a step. A release without `start_tool` shows no more.
        names = [tool.name for tool in agent.tools if getattr(tool, "needs_approval", None) is True]
        unasked = [call.id for call in run.interrupted if call.name in names and not call.is_approved]
        for id in unasked:
            last.results.pop(id, None)
        # Any earlier value would give these calls their error.
        await stored(run, dict.fromkeys([*repeated, *unasked]))
        for decision in (one for one in decisions if not one.is_approved):
            denial = {"state": "output-denied", "approval": {"reason": decision.reason}}
            last.results[decision.call.id] = result_item_of({"toolCallId": decision.call.id, **denial}) or {}
            yield parts.ToolDenied(decision.call.id)
        self._has_old_results = any(last.decisions.get(id) is not False for id in last.results)
        if calls := [responses.ResponseFunctionToolCall(**call) for call in last.open_calls]:
            for call in (call for call in calls if last.decisions.get(call.call_id)):
                self._context.approve_tool(ToolApprovalItem(agent, call))
            async with aclosing(self._repeat(agent, calls, last, self._hooks)) as values:
                async for part in values:
                    yield part

    # A crash or an approval can have come between a result and the end that it causes. No tool runs here.
    async def _check_stop(self) -> Parts:
        last, (*_, agent, next_agent) = self._history.answer[-1], self._history.agents(self._first)
        behavior = agent.tool_use_behavior
        if "goes_on" in last.end or behavior == "run_llm_again" or not self._has_old_results or agent is not next_agent:
            return

        async def stored_result(context: Any, _: str) -> Any:
            return last.results[context.tool_call_id]["output"]

        # The function gets the results as the model does. If it needs the objects of its tools, the model decides.
        async def tolerant(context: Any, results: Any) -> Any:
            with suppress(Exception):
                return await result if inspect.isawaitable(result := behavior(context, results)) else result
            return ToolsToFinalOutputResult(False)

        allowed = [call for call in last.calls if last.decisions.get(call["call_id"]) is not False]
        names = dict.fromkeys(call["name"] for call in allowed)
        tools = [FunctionTool(name, "", {}, stored_result, strict_json_schema=False) for name in names]
        fields = {"tool_use_behavior": tolerant} if callable(behavior) else {}
        idle = agent.clone(tools=tools, handoffs=[], mcp_servers=[], hooks=None, **fields)
        keys = "type", "call_id", "name", "arguments"
        calls = [responses.ResponseFunctionToolCall(**{key: call[key] for key in keys}) for call in allowed]
        self._context = RunContextWrapper(self._context.context)
        async with aclosing(self._repeat(idle, calls, last, None)) as values:
            async for part in values:
                yield part

    async def _go_on(self) -> Parts:
        agents, max_turns = self._history.agents(self._first), self._options.get("max_turns", DEFAULT_MAX_TURNS)
        answer = Answer(self._run, self._loop, self._hooks)
        answer.origins = self._history.origins(self._first, self._config)
        input, options = self._items(), {**self._options, "context": self._context}
        if done := self._history.answer:
            # An approval begins the count anew, with its own step.
            count = sum(one.is_of_run for one in done) + (not done[0].is_of_run)
            input = RunState(self._context, input, agents[-1], None if max_turns is None else max(max_turns - count, 0))
            # The SDK ends a forced choice of tools for each agent that has used one.
            used: dict[str, list[str]] = {}
            for agent, response in zip(agents, done, strict=False):
                kinds = (item.get("type", "") for item in response.output)
                used.setdefault(agent.name, []).extend(kind for kind in kinds if kind.endswith("_call"))
            input.set_tool_use_tracker_snapshot(used)
            options = self._options
        async with aclosing(answer.parts_of(agents[-1], input, self._config, options)) as values:
            async for part in values:
                yield part

    async def _repeat(self, agent: Agent[Any], calls: list[Any], response: Response, hooks: RunHooks | None) -> Parts:
        answer = Answer(self._run, self._loop, hooks, response)
        state = RunState(self._context, self._items(), agent, 1)
        config = replace(self._config, model=_Repetition(answer, calls, self._config.model))
        async with aclosing(answer.parts_of(agent, state, config, self._options)) as values:
            async for part in values:
                yield part
        self._has_ended = answer.result.final_output is not None or bool(answer.result.interruptions)

    # The SDK waits for a parallel guardrail only before the second step, and runs none for a `RunState`.
    # So they run again after a crash in the first step, when their verdict can have been open.
    async def _check_input(self) -> None:
        (first, *others), input = self._history.answer, self._history.items(with_answer=False)
        if others or first.end.keys() & {"goes_on", "is_last"} or not first.is_of_run:
            return
        for guardrail in *self._first.input_guardrails, *(self._config.input_guardrails or ()):
            result = await guardrail.run(self._first, input, self._context) if guardrail.run_in_parallel else None
            if result and result.output.tripwire_triggered:
                await self._loop.keep([{"refused": "input"}])
                raise InputGuardrailTripwireTriggered(result)

    def _items(self) -> Any:
        items = self._history.items()
        if self._config.reasoning_item_id_policy != "omit":
            return items
        return [{k: v for k, v in item.items() if (k, item.get("type")) != ("id", "reasoning")} for item in items]


class _Repetition(Model):
    """Responds with stored calls, and ends its run after this turn."""

    def __init__(self, answer: Answer, calls: list[Any], model: object) -> None:
        self._answer = answer
        self._calls = calls
        self._model = model

    async def get_response(self, *_: Any, **__: Any) -> Any:
        raise InvalidRequestError("An approved tool runs an agent without a model. Give this agent a run_config.")

    async def stream_response(self, *_: Any, **__: Any) -> AsyncIterator[Any]:
        # An agent within a tool inherits the configuration.
        self._answer.config.model = self._model
        self._answer.result.cancel("after_turn")
        response = responses.Response.model_construct(id=None, output=self._calls, usage=None)
        yield responses.ResponseCompletedEvent.model_construct(type="response.completed", response=response)
