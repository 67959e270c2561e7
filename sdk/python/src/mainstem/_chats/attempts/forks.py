"""Carries a hand-over to forked children. Only the main process of a Celery worker gets SIGTERM."""

import mmap
import os
import struct

# The grace, and the ID of the process that has handed over. A reader that finds the ID also finds the grace.
_GRACE, _PROCESS = struct.Struct("d"), struct.Struct("q")


class Forks:
    """Create it before the fork. A worker of `gunicorn --preload` shares it with its siblings, which ignore its ID."""

    def __init__(self) -> None:
        self._memory = mmap.mmap(-1, _GRACE.size + _PROCESS.size)

    def hand_over(self, grace_seconds: float) -> None:
        # The siblings may not have seen the ID of the parent yet.
        if self.grace_of_parent() is None:
            _GRACE.pack_into(self._memory, 0, grace_seconds)
            _PROCESS.pack_into(self._memory, _GRACE.size, os.getpid())

    def grace_of_parent(self) -> float | None:
        """Returns None unless the parent of this process has handed over."""
        [process] = _PROCESS.unpack_from(self._memory, _GRACE.size)
        # The first process of a container has the parent 0.
        return float(_GRACE.unpack_from(self._memory)[0]) if process and process == os.getppid() else None
