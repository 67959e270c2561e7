"""Frees the memory of large runs.

The objects of a run refer to each other, so only the garbage collector frees its messages. The collector counts objects
and not bytes. Hundreds of runs with a few large texts can thus end before it looks at them.
"""

import gc

# Smaller runs are left to the collector.
_LARGE_BYTES = 2**20
_GARBAGE_BYTES_MAX = 32 * 2**20


class _Process:
    garbage_bytes = 0


def note_garbage(size: int) -> None:
    """Takes the bytes of a run that has ended, and starts a collection after enough of them."""
    if size < _LARGE_BYTES or not gc.isenabled():
        return
    _Process.garbage_bytes += size
    if _Process.garbage_bytes >= _GARBAGE_BYTES_MAX:
        _Process.garbage_bytes = 0
        gc.collect()
