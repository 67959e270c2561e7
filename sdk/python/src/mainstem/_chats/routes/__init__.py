"""The requests and responses of docs/chat-routes.md."""
