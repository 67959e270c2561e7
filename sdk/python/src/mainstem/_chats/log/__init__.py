"""One log and its branches."""
