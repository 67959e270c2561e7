"""The memory of values with many megabytes."""
