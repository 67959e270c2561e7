"""Why a request gets no answer of its own, and what its user then reads."""

from typing import Literal

# blocked       a deletion has blocked the folder of the chat
# unavailable   the model needs the log, and the store has failed. JavaScript throws the error instead
# the others    see `Entrance`
Refusal = Literal["late", "stale", "unpermitted", "deleted", "repeated", "blocked", "unavailable"]

STALE_TEXT = "The chat has changed on another page. Reload this one."
UNPERMITTED_TEXT = (
    "The browser may not supply the result of this tool. If the tool runs there, name it in the option page_tools."
)
REFUSAL_TEXTS = {"stale": STALE_TEXT, "unpermitted": UNPERMITTED_TEXT}
