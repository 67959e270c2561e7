"""The logger of all chats."""

import logging

# Applications configure it by this name, also those without ASGI.
logger = logging.getLogger("mainstem.asgi")
