"""What the forked children of one worker share: the hand-over of their parent, and the lock for suspects.

Often only the main process of a Celery worker gets SIGTERM. A child that exhausts the memory of a container can end all
its processes.
"""

import mmap
import os
import struct
import sys
import tempfile
import weakref

from ..store.logger import logger

# The grace, and the ID of the process that has handed over. A reader that finds the ID also finds the grace.
_GRACE, _PROCESS = struct.Struct("d"), struct.Struct("q")


class Forks:
    """Create it before the fork. A worker of `gunicorn --preload` shares it with its siblings, which ignore its ID."""

    def __init__(self) -> None:
        self._memory = mmap.mmap(-1, _GRACE.size + _PROCESS.size)
        self._creator = os.getpid()
        self._has_warned = False
        # The system releases the lock on this file when its process dies.
        self._lock = _nameless_file()
        weakref.finalize(self, os.close, self._lock)

    @property
    def is_child(self) -> bool:
        return os.getpid() != self._creator

    def warn_if_unshared(self) -> None:
        """Warns once in a child of Celery that has not inherited this object."""
        billiard = sys.modules.get("billiard.process")
        if billiard and billiard.current_process().name != "MainProcess" and not (self.is_child or self._has_warned):
            self._has_warned = True
            logger.warning(
                "This process has not inherited its Runs through a fork, so it misses the shutdown of its parent. "
                "Send SIGTERM to all processes of the worker, or use --pool threads."
            )

    def lock_suspects(self) -> bool:
        """Returns False if a sibling runs a suspect."""
        try:
            if self.is_child:
                os.lockf(self._lock, os.F_TLOCK, 0)
        except (BlockingIOError, PermissionError):
            return False
        return True

    def unlock_suspects(self) -> None:
        if self.is_child:
            os.lockf(self._lock, os.F_ULOCK, 0)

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


def _nameless_file() -> int:
    # A container can lack a writable directory.
    if hasattr(os, "memfd_create"):
        return os.memfd_create("mainstem")
    with tempfile.TemporaryFile() as file:
        return os.dup(file.fileno())
