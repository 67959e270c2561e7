"""Changes the times of the package, and is the only file through which tests/public reaches its private parts.

The next release runs tests/public with its own version of this file. So each function and each name of a time must
remain. A name is that of src/mainstem/_times.py, in lower case and without SECONDS.
"""

import asyncio
import math
from types import CodeType
from typing import Any

from mainstem import Chats, _times
from mainstem._chats.routes import shutdown
from mainstem._chats.routes.answering import Answering
from mainstem._chats.run import declared, run
from mainstem._chats.store import chat

LONG_SECONDS = 100

# After these times, the package gives up or adds something. They are long, because a busy machine would outrun them.
LIMITS = """
    request_silence live_silence retry impatient first_contact token_call explain will cleanup rescue precedence
    stall settle local_run end release known_run blocked keep_alive tool_call flush
    middleware_keep_alive start entry backlog
""".split()  # noqa: SIM905
# The package only waits for these times, and then looks again. They are ten times shorter.
PAUSES = """
    backoff backoff_max retry_after_max read_reconnect follow_reconnect in_flight heartbeat tick missing_log watch
    slow_client poll_signal spread take_retry take_retry_max runs_signal
    late_result late_end check resend resend_max
""".split()  # noqa: SIM905
# These are short already, or no test waits for them.
OTHERS = """
    forbidden_pause signature_age_max keys_age_max keys_age_min writer_pause slot part_slot slot_wait_max collect
    sharing unshared unshared_max ticket defer conflict partial missing_run signal_age_max last_send thread_exit
    preview ack consumer wake_max place ask crowded model_gap_max linger fetch_wait grace shared_slice
""".split()  # noqa: SIM905
# The nodes or the options of the package depend on these, so `scale` skips them.
FIXED = ["poll_max", "claim", "early_stop", "lease_spare", "upload", "file_spare", "forever", "renewal_max"]
FIXED += ["journal", "provider_item", "pause_max", "asked_pause_max", "suspect_lease", "lease_max"]
FIXED += ["take_within_max", "doubt"]

# These times keep the names that they had in 0.3.0.
_RENAMED = {"FREE_ID_SECONDS": "release"}
CONSTANTS = {_RENAMED.get(name, name.replace("_SECONDS", "").lower()): name for name in vars(_times) if name.isupper()}
DEFAULTS: dict[str, float] = {name: getattr(_times, constant) for name, constant in CONSTANTS.items()}


def change(**seconds: float) -> None:
    """Sets times until the next `reset`. An unknown name is an error."""
    for name, value in seconds.items():
        setattr(_times, CONSTANTS[name], value)


def scale(factor: float, *names: str) -> None:
    """Sets times to a multiple of their defaults. Without names, it applies to all that are not fixed."""
    change(**{name: DEFAULTS[name] * factor for name in names or [*LIMITS, *PAUSES, *OTHERS]})


def reset() -> None:
    """Sets the times with which each test begins, and calls `forget_shutdown`."""
    change(**DEFAULTS | dict.fromkeys(LIMITS, LONG_SECONDS))
    scale(0.1, *PAUSES)
    forget_shutdown()


def forget_shutdown() -> None:
    """Lets the process forget the signals and the `Runs` of earlier tests."""
    shutdown._Process.has_runs, shutdown._Handler.called_at = False, -math.inf


def tasks() -> set[asyncio.Task[Any]]:
    """Returns the tasks of the event loop, except those that wait for the time `rescue`, which is long."""
    return {task for task in asyncio.all_tasks() if _code_of(task) is not chat.Chat.save_end.__code__}


def has_runs() -> bool:
    """Reports whether the event loop has a run. A run can outlive its request."""
    return any((code := _code_of(task)) and code.co_filename == run.__file__ for task in asyncio.all_tasks())


def runs_of(chats: Chats) -> dict[str, bool]:
    """Returns the ID of each run of a worker, and whether it waits for another. No response shows this in time."""
    return {one.turn.id: one.state is run.State.WAITING for runs in chats._runs._runs.values() for one in runs}


class _Verbatim(declared.Encoder):
    _has_begun = False

    def begin(self) -> list[Any]:
        return []

    def encode(self, value: Any) -> list[Any]:
        has_begun, self._has_begun = self._has_begun or value["type"] == "start", True
        return [value] if has_begun else [*super().begin(), value]


class VerbatimChats(Chats):
    """Lets a model of the AI SDK's format yield its own `start` and `finish`, as the shared scenarios do."""

    async def _ask(self, *arguments: Any) -> Any:
        asked = await super()._ask(*arguments)
        if isinstance(asked, Answering) and asked.run.turn.format == "ai-sdk":
            asked.call._encoder = _Verbatim(asked.run.turn.message_id)
        return asked


def _code_of(task: asyncio.Task[Any]) -> CodeType | None:
    return getattr(task.get_coro(), "cr_code", None)
