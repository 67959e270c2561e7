"""Why a request is refused or gets no answer of its own, and what its user then reads."""

from typing import Literal

# The status of each reason.
STATUSES = {
    "INVALID_REQUEST": 400,
    "ID_TOO_LONG": 400,
    "USER_CHANGED": 403,
    "CHAT_NOT_FOUND": 404,
    "FILE_NOT_FOUND": 404,
    "ANSWER_NOT_FOUND": 404,
    "WRONG_METHOD": 405,
    "BODY_INCOMPLETE": 408,
    "CONFLICT": 409,
    "CHAT_CHANGED": 409,
    "RESULT_NOT_ALLOWED": 409,
    "FOLDER_BLOCKED": 409,
    "BODY_TOO_LARGE": 413,
    "FILE_TOO_LARGE": 413,
    "NO_ROOM_FOR_FILE": 413,
    "NOT_JSON": 415,
    "QUOTA_EXCEEDED": 413,
    "MESSAGE_TOO_LARGE": 413,
    "CHAT_FULL": 413,
    "STORE_FULL": 413,
    "DISK_FULL": 507,
    "CHAT_DAMAGED": 500,
    "UNAVAILABLE": 503,
}

# blocked       a deletion has blocked the folder of the chat
# unavailable   the model needs the log, and the store has failed. JavaScript throws the error instead
# the others    see `Entrance`
Refusal = Literal["late", "stale", "unpermitted", "deleted", "repeated", "blocked", "unavailable"]

STALE_TEXT = "The chat has changed on another page. Reload this one."
UNPERMITTED_TEXT = (
    "The browser may not supply the result of this tool. If the tool runs there, name it in the option page_tools."
)
REFUSAL_TEXTS = {"stale": STALE_TEXT, "unpermitted": UNPERMITTED_TEXT}
