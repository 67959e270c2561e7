"""What a browser may send as a user message, and what a model gets of it."""
