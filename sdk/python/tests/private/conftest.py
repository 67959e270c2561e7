"""The tests of this folder use private names or check this checkout. They have the fixtures of tests/public."""

from public.asgi.conftest import *  # noqa: F403
from public.conftest import *  # noqa: F403
