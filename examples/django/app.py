"""What docs/guides/jobs.md leaves to the application: the model and the login."""

import re
import uuid
from collections.abc import Iterator

from django.http import HttpRequest

from mainstem import parts
from mainstem.blocking import ModelRun


def model(run: ModelRun) -> Iterator[str]:
    # Call your model with run.messages. This one counts to the number that it gets.
    question = next(one for one in reversed(run.messages) if one["role"] == "user")
    number = re.search(r"\d{1,4}", parts.text_of(question))
    # In a later attempt, the last message is the answer so far.
    last = run.messages[-1]
    done = len(parts.text_of(last).split()) if last["role"] == "assistant" else 0
    for i in range(done + 1, int(number[0]) + 1 if number else 51):
        if run.wait_for_stop(0.1):
            return
        yield f"{i} "
        if i % 10 == 0:
            run.save()  # This ends a step.


def user_of(request: HttpRequest) -> str:
    # Check your login here, and use request.user.id. This example makes up an ID.
    return request.session.setdefault("user", uuid.uuid4().hex)
