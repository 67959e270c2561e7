"""The check of user messages. public/asgi/test_browser_input.py sends the shared cases to both packages."""

import base64
import inspect
import tracemalloc

from mainstem._chats.format.input.file_urls import data_url_of
from mainstem._chats.format.input.user_message import REMOVED_PARTS


def test_check_removes_each_data_part_that_pydantic_ai_reads_in_a_user_message() -> None:
    from pydantic_ai.ui.vercel_ai import _adapter

    source = inspect.getsource(_adapter._load_user_data_part)
    read = {value for name, value in vars(_adapter).items() if name.endswith("_DATA_TYPE") and name in source}
    assert read and all(map(REMOVED_PARTS.fullmatch, read))


def test_escapes_of_a_data_url_need_little_memory() -> None:
    url = "data:," + "%41" * 200_000
    tracemalloc.start()
    try:
        result, peak = data_url_of(url), tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert result == f"data:;base64,{base64.b64encode(b'A' * 200_000).decode()}"
    assert peak < 20 * len(url)
