"""One request, and its model."""
