"""The field `next` of the state, with the runs whose routes have not yet accepted their requests.

Frozen. Version 0.2.0 is the last release in which a route needed `Resumable`, which alone announces a run. A stop
(../chat.py) and a reload (../../routes/resume.py) look for such runs, and the start of each run removes them.
"""

from ...format.fields import Json, present
from ...log.log import Log

# Each append repeats the IDs of the announced runs.
_ANNOUNCED_MAX = 16


def announced_runs(log: Log) -> list[str]:
    """Returns the IDs of the runs whose callers can still withdraw them, oldest first."""
    run: Json = log.state.get("next") or {}
    return [*run.get("earlier", ()), run["id"]] if run and run.get("after") == log.run.get("id") else []


def set_announced(log: Log, ids: list[str]) -> None:
    # Version 0.2.0 fails without the field `at`, and ignores a number that no entry has.
    fields = {"after": log.run.get("id"), "earlier": ids[-_ANNOUNCED_MAX:-1] or None, "at": -1}
    log.state["next"] = present({"id": ids[-1], **fields}) if ids else None


def forget_announced_runs(log: Log) -> None:
    """A run that enters the log overtakes them."""
    set_announced(log, [])
