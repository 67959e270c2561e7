"""One log and its branches."""

from ...errors import MainstemError


# Pickles and the stored errors of tasks have the name of this module.
class DamagedError(MainstemError):
    """The log is not in the format of chats."""
