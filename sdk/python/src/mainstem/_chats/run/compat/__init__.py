"""Frozen: it gets corrections, but no features."""
