"""Compares the references of the package with its signatures."""

import ast
import inspect
import re
from collections.abc import Callable
from typing import Any, get_args, get_type_hints

import pytest
from test_guides import JOBS, block_with

from mainstem import Chats, Mainstem, ModelRun, Position, Runs, Writer, create_token, parts, path
from mainstem.asgi import Resumable, RunningAnswer, answer_of, stoppable
from mainstem.frameworks import anthropic, langgraph, openai, openai_agents, pydantic_ai
from mainstem.sessions import ClaudeSessionStore, OpenAISession

from cluster import ROOT
from manual import blocks_of

PAGES = ["docs/python.md", "docs/python-chats.md", "docs/resumable.md"]
SECTION = re.compile(r"^### `([\w.]+)`\n(.*?)(?=^###? |\Z)", re.M | re.S)
SECTIONS = dict(SECTION.findall("".join((ROOT / page).read_text() for page in PAGES)))
# An option has a heading, a type, a default, a text and an example.
OPTION = re.compile(r"^#### `(\w+)`.*\n\nType: `.+`\. (?:Required|Default: `(.+)`)\.\n(?:[^#\n].*\n|\n)+?```py", re.M)
# These sections refer to others for some of their options.
SHARED = {
    "Chats.follow": ["Chats.list"],
    "Chats.reserve": ["Chats.answer"],
    "Mainstem.append_all": ["Mainstem.append"],
    "Mainstem.create": ["Mainstem.writer"],
    "Mainstem.follow": ["Mainstem.list", "Mainstem.messages"],
    "Mainstem.read": ["Mainstem.messages"],
    "langgraph.stream": ["pydantic_ai.stream"],
    "openai_agents.stream": ["pydantic_ai.stream"],
    "pydantic_ai.stream_ag_ui": ["pydantic_ai.stream"],
}
# The names that the samples give to objects.
CLASSES = {"mainstem": Mainstem, "writer": Writer, "chats": Chats, "run": ModelRun, "runs": Runs}


def public_functions() -> dict[str, Callable[..., Any]]:
    functions = [Mainstem, Chats, Runs, Resumable, ClaudeSessionStore, OpenAISession]
    found = {one.__name__: one for one in [*functions, create_token, path, answer_of, stoppable]}
    for owner in [*CLASSES.values(), RunningAnswer]:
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


def options_of(function: Callable[..., Any]) -> dict[str, object]:
    """Returns the default of each parameter that has one or is keyword-only."""
    options: dict[str, object] = {}
    for name, parameter in inspect.signature(function).parameters.items():
        if name == "position":
            options |= dict.fromkeys(get_type_hints(Position))
        elif parameter.kind is parameter.KEYWORD_ONLY or parameter.default is not parameter.empty:
            options[name] = parameter.default
    return options


def documented(name: str) -> dict[str, object]:
    options = OPTION.findall(SECTIONS[name])
    return {option: eval(default) if default else inspect.Parameter.empty for option, default in options}


@pytest.mark.parametrize("name", sorted(FUNCTIONS))
def test_each_option_has_a_heading_with_its_default(name: str) -> None:
    options = options_of(FUNCTIONS[name])
    shared = {key: value for other in SHARED.get(name, []) for key, value in documented(other).items()}
    assert {key: shared[key] for key in shared.keys() & options.keys()} | documented(name) == options


@pytest.mark.parametrize("page", PAGES)
def test_calls_in_the_samples_fit_the_signatures(page: str) -> None:
    trees = [ast.parse(block) for block in blocks_of(page)]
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
    example = (ROOT / "examples" / "django" / "app.py").read_text()
    assert [block for block in blocks_of(JOBS) if block not in example] == [block_with("@app.post", JOBS)]
