"""Chats in the format of docs/chat-format.md, which the JavaScript package shares.

log, tree, runs            the format: entries, branches, and the streams of runs
chat                       the streams of one chat, the atomic change of its log, and the stop
run, recording             the states of a run from its request to its end, and its events
answering, model           `Chats.answer`, and the call of a model in a route or a job
delivery, outbox           the events on their way to the client that has asked
shutdown                   ends the waiting requests when their server shuts down
question, ag_ui            what the body of a request asks
interrupts                 the responses to the interrupts of AG-UI
prompts                    the messages for a model
placement, turn            what a request adds to the log
context                    the messages for the model
page_input                 what a page may add if the store has the context
attempts                   the messages with which a stream shows its attempts
kept_events                the events that the end of a run keeps
history, messages          from entries to messages
declared                   from the values of a model to the events of its run
formats                    from the events of other formats to those of the AI SDK
files, file_routes         the streams of attachments, and their routes
file_parts                 the references to attachments
joining                    the events for a page that joins a run
summary, listing           the title, time and state of a chat, and the list of chats
versions, metadata, claims the versions and metadata of messages, and which page runs a tool
changes                    what a page that follows a chat has not got yet
serving, wire              the routes that ask no question, and their requests and responses
place, resuming, replay    find the run that a request means, and read it
events, released           server-sent events, and the stored answers of 0ad1fcd

Three files show how a stop reaches a run:

chat.py          `Chat.stop` closes the stream of the run
../_writer.py    the next append, heartbeat or live read notices this, and `_abort` calls `_on_abort`
run.py           `Run._on_abort` stops the run, and calls `on_stop`, with which its caller ends the model
"""
