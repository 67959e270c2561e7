"""Writes the docstrings of the package into its references. `make docs` runs it.

A page decides the order of its entries. An entry begins with a heading such as "### `Chats.answer`", and ends at the
next heading of this or a higher level. This script replaces the text of each entry, and keeps the rest of the page.
An option gets a row with its first paragraph, or its whole text if the entry has a heading such as "#### `data`". A
minor name needs only a row "| `Chats.rename` |" in a table with the columns "name" and "summary".

A docstring is Markdown, with links that are relative to docs/. Its last section, "Args:", describes each option, that
is, each parameter that has a default or is keyword-only. To share a description, write "As in [`other`](#other)."

Griffe reads the source without importing it, so the script loads no agent framework.
"""

import inspect
import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import griffe

SOURCE = Path(__file__).parents[1] / "src"
DOCS = Path(__file__).parents[3] / "docs"
PAGES = ["python.md", "python-chats.md"]

ENTRY = re.compile(r"^### `([\w.]+)`\n.*?(?=^###? |\Z)", re.MULTILINE | re.DOTALL)
INDEX = re.compile(r"^\| name \| summary \|\n\|---\|---\|\n((?:\|.*\n)+)", re.MULTILINE)
ROW = re.compile(r"^\| `([\w.]+)", re.MULTILINE)
SHARED = re.compile(r"As in (\[`[\w.]+`\]\(#\w+\))\.")
SAMPLE_COLUMNS = 88
# A private alias appears as its definition, except for these, whose definitions would not help a reader.
TYPES = {
    "mainstem._chats.attempts.runs.AsyncChats": "Chats",
    "mainstem._chats.run.model_call.Model": "Callable[[ModelRun], Iterable | AsyncIterable]",
    "mainstem._writer.WriterContext": "AsyncContextManager[Writer]",
    "mainstem.asgi._response.App": "ASGIApp",
    "mainstem.asgi._response.Scope": "ASGIScope",
}


class IncompleteError(Exception):
    """A docstring or a page lacks something. The text has the remedy."""


@dataclass(frozen=True)
class Option:
    name: str
    type: str
    default: str
    text: str

    @property
    def label(self) -> str:
        """The signature has the default, but not the choices."""
        choices = re.findall(r'"[\w-]+"', self.type)
        return f"`{self.name}`" + (f": {', '.join(f'`{choice}`' for choice in choices)}" if choices else "")


class Reference:
    def __init__(self) -> None:
        self.package = griffe.load("mainstem", search_paths=[SOURCE], allow_inspection=False)
        self.pages = {page: (DOCS / page).read_text() for page in PAGES}
        self.names = dict(public_names(self.package))

    def generate(self) -> dict[str, str]:
        """Returns the new text of each page."""
        self._check_names()
        return {page: self._page(text) for page, text in self.pages.items()}

    @property
    def _headings(self) -> set[str]:
        text = "\n".join(self.pages.values())
        return {*ENTRY.findall(text), *ROW.findall("".join(INDEX.findall(text)))}

    def _check_names(self) -> None:
        headings = self._headings
        if unknown := headings - self.names.keys():
            raise IncompleteError(f"{min(unknown)} is no public name. Remove its entry from the page.")
        listed = {self.names[name].path for name in headings}
        for name, one in self.names.items():
            if is_field(one):
                continue
            if not one.docstring:
                raise IncompleteError(f"{name} has no docstring. Add one in {one.filepath}.")
            if one.path not in listed and needs_entry(one):
                raise IncompleteError(f'{name} has no entry. Add the line "### `{name}`" to one of {PAGES}.')

    def _page(self, text: str) -> str:
        def entry(old: re.Match[str]) -> str:
            return "".join(f"{block}\n\n" for block in self._entry(old[1], old[0]) if block)

        def index(old: re.Match[str]) -> str:
            return table_of(("name", "summary"), [self._row(name) for name in ROW.findall(old[1])]) + "\n"

        return INDEX.sub(index, ENTRY.sub(entry, text)).rstrip() + "\n"

    def _row(self, name: str) -> tuple[str, str]:
        one = self.names[name]
        self._options(one)  # The row omits the options, so the docstring must describe them.
        summary = summary_of(sections_of(one)[0])
        if is_called(one):
            name += f"({', '.join(word.partition(': ')[0] for word in self._words(one))})"
        elif isinstance(one, griffe.Attribute):
            summary += f" {self._declaration(one)}"
        elif fields := [f"`{field.name}`" for field in fields_of(one)]:
            summary += f" Fields: {', '.join(fields)}."
        return f"`{name}`", summary

    def _entry(self, name: str, old: str) -> Iterator[str]:
        one = self.names[name]
        options = self._options(one)
        yield f"### `{name}`"
        yield self._declaration(one)
        yield sections_of(one)[0]
        if one.is_class and not is_called(one):
            yield self._fields(name)
        if name == "MainstemError":
            yield self._errors()
        yield from shared_options(options)
        own = [option for option in options if not SHARED.fullmatch(option.text)]
        headings = {match[1]: match[0] for match in re.finditer(r"^#### `(\w+)`.*", old, re.MULTILINE)}
        if rows := [(option.label, summary_of(option.text)) for option in own if option.name not in headings]:
            yield table_of(("option", "meaning"), rows)
        for option in own:
            if option.name in headings:
                yield from (headings[option.name], option.text)

    def _declaration(self, one: griffe.Object) -> str:
        if isinstance(one, griffe.Attribute):
            return f"Type: `{self._code(one.annotation or one.value)}`."
        if not is_called(one):
            return ""
        overloads = one.overloads if isinstance(one, griffe.Function) else None
        signatures = map(self._signature, overloads) if overloads else [self._signature(one)]
        return "\n".join(["```py", *signatures, "```"])

    def _words(self, one: griffe.Object) -> list[str]:
        """Returns the parameters of a signature, without the types of the options."""
        words: list[str] = []
        for parameter in self._parameters(one):
            if parameter.kind is griffe.ParameterKind.keyword_only and "*" not in words:
                words.append("*")
            if is_option(parameter):
                words.append(parameter.name + (f"={self._code(parameter.default)}" if parameter.default else ""))
            else:
                words.append(f"{stars_of(parameter)}{parameter.name}: {self._code(parameter.annotation)}")
        return words

    def _signature(self, one: griffe.Object) -> str:
        words, start, end = self._words(one), f"class {one.name}(", ")"
        if isinstance(one, griffe.Function):
            start = f"{'async ' if 'async' in one.labels else ''}def {one.name}("
            end = f") -> {self._code(one.returns)}"
        line = start + ", ".join(words) + end
        return line if len(line) <= SAMPLE_COLUMNS else "\n".join([start, *wrapped(words), end])

    def _parameters(self, one: griffe.Object) -> Iterator[griffe.Parameter]:
        assert isinstance(one, griffe.Function | griffe.Class)
        for parameter in one.parameters:
            if keys := re.fullmatch(r"Unpack\[(\w+)\]", str(parameter.annotation)):
                for key in self.names[keys[1]].attributes.values():
                    kind = griffe.ParameterKind("keyword-only")
                    yield griffe.Parameter(
                        key.name, annotation=key.annotation, kind=kind, default="None", docstring=key.docstring
                    )
            elif parameter.name != "self":
                yield parameter

    def _options(self, one: griffe.Object) -> list[Option]:
        """Returns the options in the order of "Args:". A field of a dataclass or a TypedDict has its own docstring."""
        if not is_called(one):
            return []
        texts = sections_of(one)[1]
        parameters = {parameter.name: parameter for parameter in self._parameters(one)}
        if unknown := texts.keys() - parameters.keys():
            raise IncompleteError(f'{one.path} has no parameter {min(unknown)}. Remove it from "Args:".')
        for name, parameter in parameters.items():
            if parameter.docstring:
                texts.setdefault(name, parameter.docstring.value)
            if is_option(parameter) and not texts.get(name):
                raise IncompleteError(f'{one.path} does not describe {name}. Add it to "Args:".')
        return [
            Option(name, self._code(parameters[name].annotation), self._code(parameters[name].default), text)
            for name, text in texts.items()
        ]

    def _fields(self, name: str) -> str:
        items, headings = [], self._headings
        one = self.names[name]
        for field in fields_of(one):
            if f"{name}.{field.name}" in headings:
                continue
            if not field.annotation:
                raise IncompleteError(f"{name}.{field.name} has no type. Annotate it.")
            text = f": {field.docstring.value}" if field.docstring else ""
            items.append(item_of(f"`{field.name}` (`{self._code(field.annotation)}`){text}"))
        return "\n".join([f"`{one.name}` has these fields:\n", *items])

    def _errors(self) -> str:
        errors = [one for one in self.package["errors"].classes.values() if one.name != "MainstemError"]
        return "These are its subclasses:\n\n" + "\n".join(
            item_of(f"`{one.name}`: {one.docstring.value}") for one in errors
        )

    def _code(self, expression: str | griffe.Expr | None) -> str:
        """Returns a type or a default without the private names of the package."""
        if isinstance(expression, griffe.ExprName):
            path = expression.canonical_path
            if not path.startswith("mainstem."):
                return expression.name
            one = target_of(self.package[path.removeprefix("mainstem.")])
            if one.path in TYPES:
                return TYPES[one.path]
            if isinstance(one, griffe.Attribute) and one not in self.names.values():
                return self._code(one.value)
            return expression.name
        if isinstance(expression, griffe.Expr):
            return "".join(map(self._code, expression.iterate(flat=True)))
        return (expression or "").replace("'", '"').replace(" ** ", "**")


def public_names(module: griffe.Object | griffe.Alias) -> Iterator[tuple[str, griffe.Object]]:
    """Yields the exports of all public modules and the members of their classes, with the names of their headings."""
    prefix = "" if module.is_init_module else f"{module.name}."
    for export in map(str, module.exports or ()):
        one = target_of(module[export])
        yield prefix + export, one
        for name, member in one.members.items() if one.is_class else ():
            if not name.startswith("_"):
                yield f"{prefix}{export}.{name}", target_of(member)
    for name, member in module.members.items():
        if not name.startswith("_") and not member.is_alias and member.is_module:
            yield from public_names(member)


def fields_of(one: griffe.Object) -> list[griffe.Attribute]:
    assert isinstance(one, griffe.Class)
    members = [member for base in [*reversed(one.mro()), one] for member in base.members.values()]
    return [member for member in members if isinstance(member, griffe.Attribute) and not member.name.startswith("_")]


def needs_entry(one: griffe.Object) -> bool:
    is_blocking = one.module.name == "blocking"  # The entries for asyncio cover it.
    is_in_other_entry = one.module.name == "errors" or one.name == "Position"
    is_for_sdk = one.path.startswith("mainstem.sessions.") and one.is_function
    return not (is_blocking or is_in_other_entry or is_for_sdk)


def is_called(one: griffe.Object) -> bool:
    """Reports whether an application calls a function or a class. It only receives the other classes."""
    is_part = one.name in str(one.package["parts.AnswerPart"].value).split(" | ")
    if isinstance(one, griffe.Class) and "dataclass" not in one.labels and one.module.name != "errors":
        return any(parameter.kind is griffe.ParameterKind.keyword_only for parameter in one.parameters)
    return one.is_function or is_part


def is_field(one: griffe.Object) -> bool:
    return one.is_attribute and one.parent is not one.module


def is_option(parameter: griffe.Parameter) -> bool:
    return not stars_of(parameter) and (parameter.kind is griffe.ParameterKind.keyword_only or not parameter.required)


def stars_of(parameter: griffe.Parameter) -> str:
    if parameter.kind is griffe.ParameterKind.var_positional:
        return "*"
    return "**" if parameter.kind is griffe.ParameterKind.var_keyword else ""


def target_of(one: griffe.Object | griffe.Alias) -> griffe.Object:
    return one.final_target if isinstance(one, griffe.Alias) else one


def sections_of(one: griffe.Object) -> tuple[str, dict[str, str]]:
    """Returns the text of a docstring, and that of each name in its "Args:"."""
    text, _, arguments = (one.docstring.value if one.docstring else "").partition("\n\nArgs:\n")
    _, *pieces = re.split(r"^    (\w+(?:, \w+)*):", arguments, flags=re.MULTILINE)
    pairs = zip(pieces[::2], pieces[1::2], strict=True)
    return text, {name: inspect.cleandoc(piece) for names, piece in pairs for name in names.split(", ")}


def shared_options(options: list[Option]) -> Iterator[str]:
    by_link: dict[str, list[str]] = {}
    for option in options:
        if shared := SHARED.fullmatch(option.text):
            by_link.setdefault(shared[1], []).append(f"`{option.name}`")
    for link, (*others, last) in by_link.items():
        yield f"{', '.join(others)} and {last} work as in {link}." if others else f"{last} works as in {link}."


def wrapped(parameters: list[str]) -> list[str]:
    lines: list[str] = []
    for parameter in parameters:
        if lines and len(f"{lines[-1]} {parameter},") <= SAMPLE_COLUMNS:
            lines[-1] += f" {parameter},"
        else:
            lines.append(f"    {parameter},")
    return lines


def summary_of(text: str) -> str:
    return " ".join(text.partition("\n\n")[0].split())


def table_of(head: tuple[str, str], rows: list[tuple[str, str]]) -> str:
    first, *rest = ("| " + " | ".join(cell.replace("|", "\\|") for cell in row) + " |" for row in [head, *rows])
    return "\n".join([first, "|---|---|", *rest])


def item_of(text: str) -> str:
    return "- " + " ".join(text.split())


if __name__ == "__main__":
    try:
        for page, text in Reference().generate().items():
            (DOCS / page).write_text(text)
    except IncompleteError as error:
        sys.exit(str(error))
