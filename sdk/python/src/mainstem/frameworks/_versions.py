"""Warns of a framework that is newer than its tests. It raises nothing, because the program may well work."""

import logging
import re
from functools import cache
from importlib import metadata

# The last tested major version, or minor one before 1.0. The extras in pyproject.toml end there too.
TESTED = {"claude-agent-sdk": (0, 2), "langgraph": (1,), "openai-agents": (0, 30), "pydantic-ai-slim": (2,)}


@cache
def warn_if_untested(name: str) -> None:
    try:
        version, tested = metadata.version(name), TESTED[name]
    except (metadata.PackageNotFoundError, KeyError):
        return
    if tuple(map(int, re.findall(r"\d+", version or "")[: len(tested)])) > tested:
        text = "%s %s is newer than %s.x, with which mainstem is tested. Upgrade mainstem, or install that version."
        logging.getLogger("mainstem").warning(text, name, version, ".".join(map(str, tested)))
