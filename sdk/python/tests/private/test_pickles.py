"""A cache or a queue has pickles of version 0.3.0, whose workers also read those of today."""

import inspect
import pickle
import pydoc
import sys
from pathlib import Path

import pytest
from test_manual import run

import mainstem
from mainstem import AttemptStart, Branch, ChatEntry, ChatList, History, StoredFile
from mainstem._chats.log import DamagedError
from mainstem._chats.routes.responses import BrokenResponseError

# Each with the module that its class had in 0.3.0.
VALUES = [
    (History([{"id": "a"}]), "_chats.history"),
    (Branch("1", None, {}), "_chats.history"),
    (ChatEntry("a", "b", "c", "idle"), "_chats.listing"),
    (ChatList([], None), "_chats.listing"),
    (StoredFile(b"a", "text/plain"), "_chats.files"),
    (AttemptStart("a", "b", 2, "lost", []), "_jobs.runs"),
    (DamagedError("a"), "_chats.log"),
    (BrokenResponseError(), "_chats.wire"),
]
OTHERS = {"Chats": "_chat_client", "ModelRun": "_chats.model", "Runs": "_jobs.runs", "AnswerResponse": "_responses"}


def reference_to(module: str, name: str) -> bytes:
    return f"cmainstem.{module}\n{name}\n".encode()


@pytest.mark.parametrize(("value", "module"), VALUES)
def test_pickle_has_the_name_of_the_release(value: object, module: str) -> None:
    data = pickle.dumps(value, 2)
    assert reference_to(module, type(value).__name__) in data
    assert (type(copy := pickle.loads(data)), vars(copy)) == (type(value), vars(value))


def test_process_that_has_not_imported_the_package_loads_each_class(tmp_path: Path) -> None:
    names = OTHERS | {type(value).__name__: module for value, module in VALUES}
    pickles = [reference_to(module, name) + b"." for name, module in sorted(names.items())]
    program = f"import pickle; print(*(pickle.loads(one).__name__ for one in {pickles}))"
    assert run(sys.executable, "-c", program, cwd=tmp_path).split() == sorted(names)


def test_generators_of_documentation_find_each_class_and_its_source() -> None:
    public = filter(inspect.isclass, (getattr(mainstem, name) for name in mainstem.__all__))
    for kind in {*public, *(type(value) for value, _ in VALUES)}:
        assert f"class {kind.__name__}" in inspect.getsource(kind)
        assert pydoc.locate(f"{kind.__module__}.{kind.__qualname__}") is kind
