"""The command `mainstem`."""

import os
import signal
import sys

from . import PROGRAM


def main() -> None:
    """Replaces this process with the program, which thus gets its signals and sets its exit code."""
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    os.execv(PROGRAM, [str(PROGRAM), *sys.argv[1:]])


if __name__ == "__main__":
    main()
