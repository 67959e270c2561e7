"""Compares the references of the package with its docstrings and signatures."""

import ast
import inspect
from collections.abc import Callable
from typing import Any, get_args

import griffe
import pytest
from test_guides import JOBS, block_with

from mainstem import Chats, Mainstem, ModelRun, Runs, Writer, create_token, parts, path
from mainstem.asgi import Resumable
from mainstem.frameworks import anthropic, langgraph, openai, openai_agents, pydantic_ai
from mainstem.sessions import ClaudeSessionStore, OpenAISession

from cluster import ROOT
from manual import blocks_of
from reference import PAGES, IncompleteError, Reference

pytestmark = pytest.mark.tier("release")

# The names that the samples give to objects.
CLASSES = {"mainstem": Mainstem, "writer": Writer, "chats": Chats, "run": ModelRun, "runs": Runs}


def public_functions() -> dict[str, Callable[..., Any]]:
    functions = [Mainstem, Chats, Runs, Resumable, ClaudeSessionStore, OpenAISession]
    found = {one.__name__: one for one in [*functions, create_token, path]}
    for owner in CLASSES.values():
        for name, method in inspect.getmembers(owner, inspect.isfunction):
            if not name.startswith("_"):
                found[f"{owner.__name__}.{name}"] = method
    for module in langgraph, openai_agents, pydantic_ai:
        for name in set(module.__all__) - {"messages_of"}:
            found[f"{module.__name__.split('.')[-1]}.{name}"] = getattr(module, name)
    for one in anthropic.prompt_of, openai.input_of, openai.messages_of:
        found[f"{one.__module__.split('.')[-1]}.{one.__name__}"] = one
    for one in [*get_args(parts.AnswerPart), parts.text_of, parts.decisions_of]:
        if one is not str:
            found[f"parts.{one.__name__}"] = one
    return found


FUNCTIONS = public_functions()


@pytest.fixture(scope="module")
def reference() -> Reference:
    return Reference()


def test_pages_are_current(reference: Reference) -> None:
    assert [page for page, text in reference.generate().items() if text != reference.pages[page]] == [], (
        "Run make docs."
    )


@pytest.mark.parametrize(
    ("name", "text", "error"),
    [
        ("Runs.take", None, "Runs.take has no docstring"),
        ("blocking.Runs.take", None, "blocking.Runs.take has no docstring"),
        ("Chats.stop", "Stops.", "does not describe answer_id"),
        ("Runs", "Continues.", "does not describe folder"),
        ("Runs.idle", "Waits.\n\nArgs:\n    seconds: The limit.", "has no parameter seconds"),
    ],
)
def test_incomplete_docstring_is_refused(
    reference: Reference, monkeypatch: pytest.MonkeyPatch, name: str, text: str | None, error: str
) -> None:
    monkeypatch.setattr(reference.names[name], "docstring", text and griffe.Docstring(text))
    with pytest.raises(IncompleteError, match=error):
        reference.generate()


def test_name_without_an_entry_is_refused(reference: Reference, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(reference.pages, "python.md", reference.pages["python.md"].replace("### `path`\n", ""))
    with pytest.raises(IncompleteError, match="path has no entry"):
        reference.generate()


def test_new_docstring_replaces_only_its_text(reference: Reference, monkeypatch: pytest.MonkeyPatch) -> None:
    pages, docstring = reference.generate(), reference.names["Runs.idle"].docstring
    want = pages["python-chats.md"].replace(docstring.value, "Waits.")
    monkeypatch.setattr(docstring, "value", "Waits.")
    assert reference.generate() == pages | {"python-chats.md": want} != pages


@pytest.mark.parametrize("page", PAGES)
def test_calls_in_the_samples_fit_the_signatures(page: str) -> None:
    trees = [ast.parse(block) for block in blocks_of(f"docs/{page}")]
    for call in (node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call)):
        name, arguments = ast.unparse(call.func), call.args
        owner, _, method = name.partition(".")
        if owner in CLASSES and method.isidentifier():
            name, arguments = f"{CLASSES[owner].__name__}.{method}", [owner, *arguments]
            assert name in FUNCTIONS
        if name in FUNCTIONS:
            keywords = dict.fromkeys(keyword.arg for keyword in call.keywords)
            inspect.signature(FUNCTIONS[name]).bind(*arguments, **keywords)


def test_guide_for_jobs_shows_the_example() -> None:
    example = "".join(file.read_text() for file in (ROOT / "examples" / "django").glob("*.py"))
    assert [block for block in blocks_of(JOBS) if block not in example] == [block_with("@app.post", JOBS)]
