"""Joins a text that was cut at the token limit with its continuation.

A page then renders one Markdown document, and a model gets one message. The log keeps the events of both runs. The mark
`seam` in the text's metadata lets a tab or a later attempt join them from the message alone.
"""

from itertools import pairwise

from .fields import Json


def with_open_seam(message: Json) -> Json:
    """Marks the text with which a message ends, if there is one."""
    parts = [*message["parts"]]
    if (last := _last_text(parts)) is not None:
        parts[last] = _with_seam(parts[last], "open")
    return {**message, "parts": parts}


def join_seams(message: Json) -> Json:
    """Puts each cut text into one step with the content that follows it, and into one part with a text."""
    if "open" not in map(seam_of, message["parts"]):
        return message
    parts: list[Json] = []
    for part in message["parts"]:
        last = _last_text(parts) if _is_content(part) and part["type"] != "steering-message" else None
        if last is None or seam_of(cut := parts[last]) != "open":
            parts.append(part)
            continue
        _supersede_reasoning(parts, last)
        # The reasoning of the continuation moves in front of the text.
        parts[last:] = [one for one in parts[last + 1 :] if one["type"] != "step-start"]
        parts += [_join_texts(cut, part)] if part["type"] == "text" else [_with_seam(cut, "joined"), part]
    return {**message, "parts": parts}


def cut_text_of(message: Json) -> str:
    """Returns the text with which a message ends, or an empty string."""
    last = _last_text(message["parts"])
    return "" if last is None else str(message["parts"][last]["text"])


def split_seams(message: Json, cuts: list[str]) -> Json:
    """Splits each joined text into its pieces. `cuts` has the `cut_text_of` each run that reached the token limit."""
    parts: list[Json] = []
    for part in message["parts"]:
        text = part["text"] if part["type"] == "text" and seam_of(part) and _is_content(part) else ""
        ends = sorted({len(cut) for cut in cuts if cut and text.startswith(cut)})
        for start, end in pairwise([0, *ends]):
            # The provider's metadata belongs to the last piece.
            fields = part if end == len(text) else {"type": "text", "state": "done"}
            parts.append(_with_marks({**fields, "text": text[start:end]}, {"seam": "joined", "split": True}))
        if not ends:
            parts.append(part)
        elif rest := text[ends[-1] :]:
            parts.append({**part, "text": rest})
    return {**message, "parts": parts}


def is_cut_piece(part: Json) -> bool:
    """Reports whether a part from `split_seams` ends at the token limit."""
    return "split" in _marks_of(part)


def without_superseded(message: Json) -> Json:
    """Replaces the earlier reasoning of a joined step with that of its last response. Anthropic can reject a mix."""
    parts: list[Json] = []
    place: int | None = None
    for part in message["parts"]:
        if part["type"] != "reasoning":
            parts.append(part)
            place = None if seam_of(part) else place
        elif _marks_of(part).get("superseded"):
            place = len(parts) if place is None else place
        elif place is None:
            parts.append(part)
        else:
            parts.insert(place, part)
            place += 1
    return message if len(parts) == len(message["parts"]) else {**message, "parts": parts}


def seam_of(part: Json) -> object:
    """Returns "open" or "joined" for a marked text, and otherwise None."""
    return _marks_of(part).get("seam")


# One response can have several reasoning parts, and the join removes the boundaries between responses.
def _supersede_reasoning(parts: list[Json], cut: int) -> None:
    has_reasoning = is_earlier = False
    for i in reversed(range(len(parts))):
        part = parts[i]
        is_boundary = part["type"] == "step-start" or ("toolCallId" in part and not part.get("providerExecuted"))
        if is_boundary and i < cut:
            return
        if is_boundary or i == cut:
            is_earlier = has_reasoning
        elif part["type"] == "reasoning":
            has_reasoning = True
            parts[i] = _with_marks(part, {"superseded": True}) if is_earlier else part


def _join_texts(cut: Json, rest: Json) -> Json:
    # A page counts in UTF-16.
    shift = len(cut["text"].encode("utf-16-le", "surrogatepass")) // 2
    citations = _citations_of(cut, 0) + _citations_of(rest, shift)
    text = {**rest, "text": cut["text"] + rest["text"], **({"citations": citations} if citations else {})}
    return text if seam_of(rest) else _with_seam(text, "joined")


def _citations_of(part: Json, shift: int) -> list[Json]:
    citations = part["citations"] if isinstance(part.get("citations"), list) else []
    return [
        one | {key: one[key] + shift for key in ("startIndex", "endIndex") if isinstance(one.get(key), int)}
        for one in map(_fields, citations)
    ]


def _with_seam(part: Json, seam: str) -> Json:
    return _with_marks(part, {"seam": seam})


def _with_marks(part: Json, marks: Json) -> Json:
    return {**part, "providerMetadata": {**_fields(part.get("providerMetadata")), "mainstem": marks}}


def _marks_of(part: Json) -> Json:
    return _fields(_fields(part.get("providerMetadata")).get("mainstem"))


# Returns the position of the last content, if this is a text.
def _last_text(parts: list[Json]) -> int | None:
    last = next((i for i in reversed(range(len(parts))) if _is_content(parts[i])), None)
    return last if last is not None and parts[last]["type"] == "text" else None


def _is_content(part: Json) -> bool:
    if part["type"] == "text":
        return isinstance(part.get("text"), str) and bool(part["text"])
    if "toolCallId" in part:
        return part.get("state") != "input-streaming"
    return part["type"] in ("file", "steering-message")


# A browser can send any value.
def _fields(value: object) -> Json:
    return value if isinstance(value, dict) else {}
