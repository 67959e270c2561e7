"""Frees the memory of large runs.

The objects of a run refer to each other, so only the garbage collector frees its messages. The collector counts objects
and not bytes. Hundreds of runs with a few large texts can thus end before it looks at them.
"""

import functools
import gc
import os
import sys
from contextlib import suppress

# Smaller values are left to the collector.
LARGE_BYTES = 2**20
_GARBAGE_BYTES_MAX = 32 * 2**20
# The parameters M_TRIM_THRESHOLD and M_MMAP_THRESHOLD of mallopt, in the ratio that glibc keeps itself.
_THRESHOLDS = {-1: 8 * 2**20, -3: 4 * 2**20}


class _Process:
    garbage_bytes = 0


def note_garbage(size: int) -> None:
    """Takes the memory of values that are still in use, but will soon be garbage. They count for a later collection."""
    if size >= LARGE_BYTES:
        collect_garbage()
        _Process.garbage_bytes += size


def collect_garbage() -> None:
    """Starts a collection if enough bytes wait for one."""
    if _Process.garbage_bytes >= _GARBAGE_BYTES_MAX and gc.isenabled():
        _Process.garbage_bytes = 0
        gc.collect()


@functools.cache
def return_large_blocks() -> None:
    """Lets glibc give each large free block back to the system, unless the environment has settings for it.

    It would keep blocks of up to 32 MiB, and smaller values split them. Each large text would then take further memory.
    """
    has_settings = "MALLOC_MMAP_THRESHOLD_" in os.environ or "glibc.malloc" in os.environ.get("GLIBC_TUNABLES", "")
    if sys.platform == "linux" and not has_settings:
        # Python can be built without ctypes, or with another library for C.
        with suppress(ImportError, OSError, AttributeError):
            import ctypes

            for parameter, value in _THRESHOLDS.items():
                ctypes.CDLL(None).mallopt(parameter, value)
