"""The private parts of ../pydantic_ai.py."""
