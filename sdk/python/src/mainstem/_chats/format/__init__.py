"""The values of docs/design/chat-format.md. No file here sends a request."""
