"""The values of docs/chat-format.md. No file here sends a request."""
