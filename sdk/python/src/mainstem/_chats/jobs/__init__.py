"""`Chats.answer(job=)`, `reserve` and `write`: attempts without a lease stream, which the retries of a queue start."""
