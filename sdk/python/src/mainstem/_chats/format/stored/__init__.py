"""Reads the formats that the package does not write itself, but that stored chats can have."""
