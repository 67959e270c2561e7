"""Consumes through wakes where the fetch request is not available. It gets no new features."""
