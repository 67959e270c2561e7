"""Keeps the names that earlier versions have written into pickles, and into the stored errors of tasks.

Frozen. `import mainstem` calls it. A cache or a queue outlives a deploy, during which both versions read and write it.
"""

import sys

from ..._consumer import handler
from .. import attempts
from ..attempts import runs
from ..format import views
from ..routes import applications, responses
from ..run import model_call
from ..store import files

# The former modules with classes that an application can get, and the modules that have these classes today.
_MODULES = {
    "_chats.files": files,
    "_chats.history": views,
    "_chats.listing": views,
    "_chats.model": model_call,
    "_chats.wire": responses,
    "_consumer.visit": handler,
    "_jobs": attempts,
    "_jobs.runs": runs,
    "_responses": applications,
}
# The values and the errors. A new pickle has their old module too, so that an earlier version can load it.
_CLASSES: dict[type, str] = {
    files.StoredFile: "_chats.files",
    views.Branch: "_chats.history",
    views.History: "_chats.history",
    views.ChatEntry: "_chats.listing",
    views.ChatList: "_chats.listing",
    responses.BrokenResponseError: "_chats.wire",
    handler.MessageInfo: "_consumer.visit",
    runs.AttemptStart: "_jobs.runs",
}


def keep_names(package: str) -> None:
    for name, module in _MODULES.items():
        sys.modules[f"{package}.{name}"] = module
        # Generators of documentation find a module as an attribute of its parent.
        parent, _, own = f"{package}.{name}".rpartition(".")
        setattr(sys.modules[parent], own, module)
    for kind, name in _CLASSES.items():
        # From Python 3.13 on, a change of the module removes the line that `inspect.getsource` needs.
        line = vars(kind).get("__firstlineno__")
        kind.__module__ = f"{package}.{name}"
        if line:
            setattr(kind, "__firstlineno__", line)  # noqa: B010
