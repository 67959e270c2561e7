"""Writes an answer with the blocking client of the Python package: pip install ../sdk/python"""

import os
import time
import uuid
from collections.abc import Iterator

from mainstem.blocking import Mainstem


def model() -> Iterator[str]:
    for i in range(50):
        yield f"w{i + 1} "
        time.sleep(0.1)


mainstem = Mainstem(os.environ.get("DS_URL", "http://127.0.0.1:4437").split(","))
with mainstem.writer(f"chat/{uuid.uuid4()}", will="[incomplete]", ttl_seconds=3600) as writer:
    print(f"curl -N '{mainstem.url(writer.name)}?offset=-1&live=sse'", flush=True)
    writer.pipe(model())
