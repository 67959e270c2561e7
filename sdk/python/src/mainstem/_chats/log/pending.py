"""The pending runs of a chat. Such a run has its stream, but the application has not yet accepted its request.

It is in no branch, and only the field `next` of the state has its ID. A stop and a reload treat it as the latest run.
"""

from ..format.fields import Json
from .log import Log


def pending_runs(log: Log) -> list[str]:
    """Returns their IDs, oldest first."""
    run: Json = log.state.get("next") or {}
    return [*run.get("earlier", ()), run["id"]] if run and run.get("after") == log.run.get("id") else []


def forget_pending_runs(log: Log) -> None:
    """A run that enters the log takes their place."""
    log.state["next"] = None
