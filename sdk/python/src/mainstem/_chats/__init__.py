"""Chats in the format of docs/design/chat-format.md. The JavaScript package has the same folders in sdk/js/src/chats.

From the top, they are attempts, routes, run, store, log and format. Each imports only those below it.
docs/design/chat-walks.md has their jobs, and the ways of a user message, a stop and a continued run through them.
"""
