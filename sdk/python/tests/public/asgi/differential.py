"""Checks that each call of a model gets what its framework alone would give it, whatever happens to the servers.

A test describes its framework as a `Subject`, and calls `Stage.compare` with a script of providers.py:

    @pytest.mark.parametrize("seed", seeds(1))
    async def test_same_prompts(stage: Stage, seed: int) -> None:  # Import the fixture `stage` from here.
        await stage.compare(Mine(stage), seeded_script(seed))

The script runs with the framework alone, and with `Runs`. Then it runs again for each point, once with a hand-over and
once with a crash. A point is a place in a response of the provider, a running tool, or a value of the adapter.
The soak tier has two seeds and all points. `POINT="crash at value 7"` repeats one failure, and
`POINT="crash at tool *"` selects all faults that match.
`Stage.check` also takes the fault "expiry", which is a hand-over whose grace ends at the point.
"""

import asyncio
import json
import os
import random
import uuid
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Collection
from contextlib import AsyncExitStack, aclosing, suppress
from contextvars import Context
from dataclasses import dataclass, field
from difflib import unified_diff
from fnmatch import fnmatchcase
from typing import Any

import aiohttp
import pytest
from calls import Call
from providers import Json, Provider, Script, question
from workers import eventually

from mainstem import Chats, Mainstem, ModelRun, Runs

from cluster import Cluster
from support import Proxy, broken_response, send_to_node

IS_SOAK = os.environ.get("TIER") == "soak"
UNKNOWN = "It is unknown whether the call took effect."
_INTERRUPTED = f"The server stopped while this tool was running. {UNKNOWN}"
DENIED = "The user has denied this call."
PNG = "iVBORw0KGgo" + "A" * 389
"""The Base64 of the image that the tool "screenshot" returns. The mock refuses it within a text."""
EXPIRED = {"Stream-Closed": "true", "Stream-Close-Reason": "lease_expired"}
# A soak has no limit for a whole test.
_FAULT_SECONDS = 200


def seeds(*usual: int) -> list[int]:
    return [0, 1] if IS_SOAK else [*usual]


def is_approved(key: str) -> bool:
    """Returns the decision of the user on the call with this argument."""
    return sum(map(ord, key)) % 3 != 1


class Subject:
    """An agent of one framework. Its model uses `stage.provider.url`, and each of its tools calls `stage.tool`.

    The tools are "search", "screenshot" (returns `PNG` as an image, unless the result has `UNKNOWN`), "pay" (needs an
    approval) and "finish" (ends the loop). Each takes `key: str`. A guardrail refuses `providers.FORBIDDEN`.
    """

    format = "parts"

    def alone(self) -> Callable[[str], Awaitable[None]]:
        """Returns a function that answers a user message with the framework's own, new memory.

        It decides on approvals with `is_approved`, and denies with the text `DENIED`. It raises if the turn fails.
        """
        raise NotImplementedError

    def server(self) -> Callable[[ModelRun], AsyncIterator[Any]]:
        """Returns the model for the `Runs` of a further server."""
        raise NotImplementedError


@dataclass
class Play:
    """What one run of a script has done."""

    prompts: list[Json] = field(default_factory=list)
    ledger: list[str] = field(default_factory=list)
    """Each start of a tool, such as "pay 0_1_0"."""
    failed: list[bool] = field(default_factory=list)
    """For each turn."""
    points: list[str] = field(default_factory=list)
    messages: list[Any] = field(default_factory=list)
    """The history of the chat at the end."""
    stored: set[str] = field(default_factory=set)
    """The keys of the calls whose results had reached the model before the fault."""
    unknown: set[str] = field(default_factory=set)
    """The keys of the calls whose outcome is unknown in the end."""
    variants: dict[frozenset[str], "Play"] = field(default_factory=dict)
    """For the framework alone, its runs in which these calls are unknown."""


class Stage:
    def __init__(self, client: Mainstem, cluster: Cluster, provider: Provider) -> None:
        self.client, self.cluster, self.provider = client, cluster, provider
        self._play = Play()
        self._unknown: Collection[str] = ()
        self._servers: _Servers | None = None
        provider.on_point = self.reach

    @property
    def ledger(self) -> list[str]:
        """The ledger of the current run of a script."""
        return self._play.ledger

    @property
    def unknown(self) -> Collection[str]:
        """The keys of the calls that `alone` lets end with an unknown outcome."""
        return self._unknown

    async def tool(self, name: str, key: str) -> str:
        """Enters a call into the ledger, and returns its result."""
        if not self.provider.is_deaf:
            self._play.ledger.append(f"{name} {key}")
            await self.reach(f"tool {key} runs")
        return self.result_of(key, f"Result of {name} {key}.")

    def result_of(self, key: str, usual: str) -> str:
        """Returns the result of a call. The framework alone gets an error for one that a fault has interrupted."""
        return _INTERRUPTED if key in self._unknown else usual

    async def compare(self, subject: Subject, script: Script, *, faults: int = 6) -> None:
        """`faults` is the size of the seeded sample that an ordinary run of the tests takes from all faults."""
        want, calm = await self.alone(subject, script), await self.play(subject, script)
        _check("no fault", calm, want, ())
        every = [f"{kind} at {point}" for point in dict.fromkeys(calm.points) for kind in ("hand-over", "crash")]
        chosen = every if IS_SOAK else random.Random(repr(script)).sample(sorted(every), min(faults, len(every)))
        if pattern := os.environ.get("POINT"):
            chosen = [one for one in every if fnmatchcase(one, pattern)]
        failures = []
        for fault in chosen:
            try:
                await asyncio.wait_for(self.check(subject, script, fault, want, calm), _FAULT_SECONDS)
            except Exception as error:
                failures.append(f"{fault}: {type(error).__name__}: {str(error).removeprefix(f'{fault}: ')}")
                print(failures[-1], flush=True)
        if failures:
            pytest.fail("\n".join([f"{len(failures)} of {len(chosen)} faults fail.", *failures]), pytrace=False)

    async def check(
        self, subject: Subject, script: Script, fault: str, want: Play | None = None, calm: Play | None = None
    ) -> Play:
        """Compares the run with one fault, such as "crash at tool 0_1_0 runs", with the framework alone."""
        got = await self.play(subject, script, fault)
        assert fault.partition(" at ")[2] in got.points, f"{fault}: the run has not reached this point"
        unknown = got.unknown
        assert not (fault.startswith("hand-over") and unknown), f"{fault}: a hand-over has interrupted {unknown}"
        assert not unknown & got.stored, f"{fault}: a finished call has lost its result"
        assert len({key.rpartition("_")[0] for key in unknown}) <= 1, f"{fault}: {unknown} are of several steps"
        # The framework alone can end an unknown call without its approval, so the comparison would miss this.
        refused = {f"pay {key}" for key in unknown if not is_approved(key)}
        assert not refused & {*got.ledger}, f"{fault}: one of {refused} has run without its approval"
        if not want:
            want = await self.alone(subject, script, unknown)
        elif unknown:
            if (key := frozenset(unknown)) not in want.variants:
                want.variants[key] = await self.alone(subject, script, unknown)
            want = want.variants[key]
        _check(fault, got, want, unknown)
        if calm and not unknown:
            assert _shown(got) == _shown(calm), f"{fault}: the tab shows another answer"
        return got

    async def alone(self, subject: Subject, script: Script, unknown: Collection[str] = ()) -> Play:
        """Runs a script without Mainstem. The calls with the keys `unknown` say that their outcome is unknown."""
        play, ask = self._begin(script, unknown), subject.alone()
        for turn in range(len(script)):
            (result,) = await asyncio.gather(ask(question(turn)), return_exceptions=True)
            play.failed.append(isinstance(result, Exception))
            if isinstance(result, Exception) and not play.prompts:
                raise result
        assert not self.provider.refusals, f"the provider has refused the framework alone: {self.provider.refusals}"
        return play

    async def play(self, subject: Subject, script: Script, fault: str = "") -> Play:
        """Runs a script with `Runs`, and with at most one fault."""
        play = self._begin(script, ())
        async with AsyncExitStack() as stack:
            servers = self._servers = _Servers(self, subject, fault, stack)
            await servers.start(can_crash=fault.startswith("crash"))
            for turn in range(len(script)):
                parts = [{"type": "text", "text": question(turn)}]
                message: Any = {"id": f"q{turn}", "role": "user", "parts": parts}
                while message:
                    history = await servers.send(message)
                    message = _decided(history.messages[-1])
                play.failed.append(history.messages[-1]["id"] in history.outcomes)
            play.messages = history.messages
            play.unknown = {part["input"]["key"] for part in _parts_of(play) if _is_unknown(part)}
        assert not self.provider.refusals, f"{fault or 'no fault'}: {self.provider.refusals[0]}"
        return play

    def _begin(self, script: Script, unknown: Collection[str]) -> Play:
        self._play, self._unknown, self._servers = Play(), unknown, None
        self.provider.script, self.provider.prompts, self.provider.refusals = script, self._play.prompts, []
        return self._play

    async def reach(self, point: str) -> None:
        """Notes a point, and begins the fault if this is its point."""
        play, servers = self._play, self._servers
        play.points.append(point)
        if servers and not servers.change and servers.fault.partition(" at ")[2] == point:
            prompts = json.dumps(play.prompts)
            play.stored = {line.split()[1] for line in play.ledger if f"Result of {line}." in prompts}
            await servers.disturb()


class _Servers:
    """The servers of one run of a script. The first one meets the fault."""

    def __init__(self, stage: Stage, subject: Subject, fault: str, stack: AsyncExitStack) -> None:
        self.fault = fault
        self.change: asyncio.Task[None] | None = None
        """Replaces the first server."""
        self._stage, self._subject, self._stack = stage, subject, stack
        self._name = f"tests/{uuid.uuid4().hex}"
        self._values = 0

    async def start(self, *, can_crash: bool = False) -> None:
        client, cluster, model = self._stage.client, self._stage.cluster, self._subject.server()
        if can_crash:
            self._proxy = await self._stack.enter_async_context(Proxy(cluster.urls[0]))
            client = await self._stack.enter_async_context(Mainstem(self._proxy.url, token=cluster.api_key))

        async def watched(run: ModelRun) -> AsyncIterator[Any]:
            async with aclosing(model(run)) as values:
                async for value in values:
                    yield value
                    self._values += 1
                    await self._stage.reach(f"value {self._values}")

        self._chats = Chats(client, lease_seconds=3600)
        options = {"format": self._subject.format, "deadline_seconds": 7200}
        self._runs = Runs(self._chats, watched, folder=f"{self._name}-runs/", **options)
        self._stack.push_async_callback(self._runs.hand_over, grace_seconds=0)
        # The first server takes no run from another.
        if self.change:
            await self._runs.start()

    async def send(self, message: Json) -> Any:
        """Returns the history after the answer."""
        body = {"id": "c", "trigger": "submit-message", "messages": [message]}
        with broken_response():
            assert (await Call(await self._chats.answer(self._name, body, self._runs), "POST /")).status == 200
        await self._runs.idle()
        if self.change:
            await self.change
        chats, history = Chats(self._stage.client), None

        # Only the time until the next server takes the run needs a poll.
        async def has_ended() -> bool:
            nonlocal history
            await self._runs.idle()
            history = await chats.history(self._name)
            return not history.answer_id

        await eventually(has_ended)
        await self._runs.idle()
        return history

    async def disturb(self) -> None:
        """Returns when the fault has begun."""
        begun = asyncio.Event()
        kinds = {"hand-over": self._hand_over, "expiry": self._expire, "crash": self._crash}
        change = kinds[self.fault.partition(" at ")[0]](begun)
        # In the context of a tool, LangGraph would take the graph of the next server for a subgraph.
        self.change = Context().run(asyncio.create_task, change)
        await begun.wait()

    async def _hand_over(self, begun: asyncio.Event) -> None:
        asyncio.get_running_loop().call_soon(begun.set)
        await self._runs.hand_over(grace_seconds=3600)
        await self.start()

    async def _expire(self, begun: asyncio.Event) -> None:
        await self._runs.hand_over(grace_seconds=0)
        begun.set()
        await self.start()

    async def _crash(self, begun: asyncio.Event) -> None:
        client, provider = self._stage.client, self._stage.provider
        # What is on its way usually reaches the store in this time. The result must be right in either case.
        await asyncio.sleep(0.03)
        self._proxy.respond(403)
        provider.is_deaf = True
        begun.set()
        await self._runs.hand_over(grace_seconds=0)
        async for lease in client.list(f"{self._name}-runs/"):
            with suppress(aiohttp.ClientResponseError):
                await send_to_node("POST", client.url(lease.name), EXPIRED)
        provider.is_deaf = False
        await self.start()


@pytest.fixture
async def stage(client: Mainstem, cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Stage]:
    for variable in "LANGSMITH_TRACING", "LANGCHAIN_TRACING_V2":
        monkeypatch.setenv(variable, "false")
    monkeypatch.setenv("OPENAI_AGENTS_DISABLE_TRACING", "1")
    monkeypatch.setenv("OTEL_SDK_DISABLED", "true")
    async with Provider() as provider:
        yield Stage(client, cluster, provider)


def _check(fault: str, got: Play, want: Play, unknown: Collection[str]) -> None:
    ids = [f"call_{key}" for key in unknown]
    prompts, wanted = ([_masked(one, ids) for one in play.prompts] for play in (got, want))
    # A crash can cost one call of the model.
    repeated = [i for i in range(1, len(prompts)) if prompts[i] == prompts[i - 1]]
    if repeated and fault.startswith(("crash", "expiry")):
        del prompts[repeated[0]]
    for i, (one, other) in enumerate(zip(prompts, wanted, strict=False)):
        assert one == other, f"{fault}: prompt {i} differs\n{_difference(other, one)}"
    assert len(prompts) == len(wanted), f"{fault}: {len(prompts)} calls of the model in place of {len(wanted)}"
    # The crash can have come between the storage of a call and its start.
    missing = [line for line in Counter(want.ledger) - Counter(got.ledger) if line.split()[1] not in unknown]
    extra = [*(Counter(got.ledger) - Counter(want.ledger))]
    assert not (missing or extra), f"{fault}: the ledger lacks {missing}, and has {extra} too often"
    assert got.failed == want.failed, f"{fault}: the failed turns are {got.failed} in place of {want.failed}"


def _difference(want: Json, got: Json) -> str:
    def lines_of(prompt: Json) -> list[str]:
        lists = {key: value if isinstance(value, list) else [value] for key, value in sorted(prompt.items())}
        return [f"{key}: {json.dumps(one, sort_keys=True)}" for key, values in lists.items() for one in values]

    return "\n".join(unified_diff(lines_of(want), lines_of(got), "want", "got", n=1, lineterm=""))


# Each framework has its own form for the error of a tool.
def _masked(value: Any, ids: list[str]) -> Any:
    if isinstance(value, list):
        return [_masked(one, ids) for one in value]
    if not isinstance(value, dict):
        return value
    id = value.get("call_id") or value.get("tool_call_id") or value.get("tool_use_id")
    if id in ids and UNKNOWN in json.dumps(value):
        return {"unknown": id}
    return {key: _masked(one, ids) for key, one in value.items()}


def _decided(answer: Json) -> Json | None:
    calls = [part for part in answer["parts"] if part.get("state") == "approval-requested"]
    for call in calls:
        approval = {**call["approval"], "approved": is_approved(call["input"]["key"])}
        call.update(state="approval-responded", approval=approval)
    return answer if calls else None


def _parts_of(play: Play) -> list[Json]:
    return [part for message in play.messages for part in message["parts"]]


# The history has the short text if the next attempt fails before its first value. A model gets `UNKNOWN` with it.
def _is_unknown(part: Json) -> bool:
    result = str(part.get("errorText") or part.get("output"))
    return UNKNOWN in result or result == "The tool call was interrupted."


def _shown(play: Play) -> list[str]:
    parts = [part for part in _parts_of(play) if "text" in part or "toolCallId" in part]
    return [part["text"] if "text" in part else f"{part['toolCallId']} {part['state']}" for part in parts]
