"""Prints the public names of the package in a directory, for test/promises/python_test.go: python names.py SRC

Each line is `MODULE NAME VERB WORD | WORD`. A later version can have and accept more, and can require less.

    has        the names of a module, the members and bases of a class, or the values of a Literal
    accepts    the parameters of a function; #POSITION=NAME is one that can also be passed by position
    requires   its parameters without a default
    gives      whether its call needs await
"""

import importlib
import inspect
import pkgutil
import re
import sys
import typing
from collections.abc import Iterator
from typing import Any

PROTOCOLS = {"__call__", "__enter__", "__exit__", "__aenter__", "__aexit__", "__iter__", "__aiter__", "__next__"}
Fact = tuple[str, str, list[str]]


def is_ours(value: object) -> bool:
    return str(getattr(value, "__module__", "")).split(".")[0] == "mainstem"


def is_public(name: str) -> bool:
    return not name.startswith("_") or name in PROTOCOLS


def describe_function(name: str, function: Any) -> Iterator[Fact]:
    accepted, required = [], []
    for position, one in enumerate(p for p in inspect.signature(function).parameters.values() if p.name != "self"):
        if one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            accepted.append("*" if one.kind is one.VAR_POSITIONAL else "**")
            continue
        if one.kind is not one.POSITIONAL_ONLY:
            accepted.append(f"{one.name}=")
        if one.kind is not one.KEYWORD_ONLY:
            accepted.append(f"#{position}={one.name}")
        if one.default is one.empty:
            required.append(f"{one.name}=")
    yield name, "accepts", accepted
    yield name, "requires", required
    yield name, "gives", ["awaitable" if inspect.iscoroutinefunction(function) else "result"]


def describe_class(name: str, cls: type) -> Iterator[Fact]:
    members = {f"base:{base.__name__}" for base in cls.__mro__[1:] if is_public(base.__name__)}
    for base in filter(is_ours, cls.__mro__):
        attributes = re.findall(r"^ +self\.(\w+)(?:: [^=\n]+)? = ", inspect.getsource(base), re.MULTILINE)
        members.update(filter(is_public, [*vars(base), *inspect.get_annotations(base), *attributes]))
    yield name, "has", sorted(members)
    for member in ["__init__", *sorted(members)]:
        if inspect.isroutine(value := getattr(cls, member, None)) and is_ours(value):
            yield from describe_function(f"{name}.{member}", value)


def describe_module(module: Any) -> Iterator[Fact]:
    names = {name for name, value in vars(module).items() if not name.startswith("_") and is_ours(value)}
    if hasattr(module, "__all__"):
        names = {*module.__all__, *(name for name in names if name.endswith("Error") and module.__name__ == "mainstem")}
    else:
        names = {name for name in names if getattr(module, name).__module__ == module.__name__}
    yield "*", "has", sorted(names)
    for name in sorted(names):
        value = getattr(module, name)
        if typing.get_origin(value) is typing.Literal:
            yield name, "has", [repr(one) for one in typing.get_args(value)]
        elif inspect.isclass(value):
            yield from describe_class(name, value)
        elif inspect.isroutine(value):
            yield from describe_function(name, value)


def main() -> None:
    sys.path.insert(0, sys.argv[1])
    package = importlib.import_module("mainstem")
    assert str(package.__file__).startswith(sys.argv[1]), package.__file__
    modules = [one.name for one in pkgutil.walk_packages(package.__path__, "mainstem.") if "._" not in one.name]
    for module in ["mainstem", *modules]:
        for name, verb, words in describe_module(importlib.import_module(module)):
            sys.stdout.write(f"{module} {name} {verb} {' | '.join(words) or 'nothing'}\n")


if __name__ == "__main__":
    main()
