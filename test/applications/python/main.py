"""The Python application. Each part runs its scenario when it is imported."""

import importlib

for part in "consumers", "meters", "library", "chats":
    importlib.import_module(part)
