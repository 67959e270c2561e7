"""An application with Django whose Celery task calls `chats.write`, as the guide of version 0.3.0 taught it."""

import os
import re
import uuid
from collections.abc import Iterator

from celery import Celery, Task
from django import urls
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, HttpResponseBase
from django.views.decorators.csrf import ensure_csrf_cookie

from mainstem import parts, path
from mainstem.blocking import Chats, Mainstem, ModelRun

mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ.get("DS_TOKEN"))
chats = Chats(
    mainstem,
    deadline_seconds=120,
    file_urls=[],
    max_body_bytes=8 * 2**20,
    max_context_bytes=8 * 2**20,
)

# This broker is a directory, so it needs no server. Use your own in production.
folders = dict.fromkeys(["data_folder_in", "data_folder_out", "control_folder"], os.environ["BROKER_DIR"])
celery = Celery(broker_transport="broker:Transport", broker_transport_options={**folders, "polling_interval": 0.1})


def model(run: ModelRun) -> Iterator[str]:
    # Call your model with run.messages. This one counts to the number that it gets.
    number = re.search(r"\d{1,4}", parts.text_of(run.messages[-1]))
    for i in range(int(number[0]) if number else 50):
        if run.wait_for_stop(0.1):
            return
        yield f"{i + 1} "


RETRIES = {"autoretry_for": [Exception], "retry_backoff": True}


@celery.task(bind=True, acks_late=True, reject_on_worker_lost=True, **RETRIES)
def write_answer(task: Task, name: str, answer_id: str) -> str:
    is_last = task.request.retries == task.max_retries
    return chats.write(name, answer_id, model, is_last=is_last)


def folder_of(request: HttpRequest) -> str:
    # Check your login here, and use request.user.id. This example makes up an ID.
    user = request.session.setdefault("user", uuid.uuid4().hex)
    return path("users/{}/chats/", user)


def ask_or_list(request: HttpRequest) -> HttpResponseBase:
    folder = folder_of(request)
    if request.method != "POST":
        return chats.serve_list(folder, request)
    return chats.answer(folder, request, job=write_answer.delay)


def chat(request: HttpRequest, id: str) -> HttpResponseBase:
    return chats.serve(folder_of(request), request)


urlpatterns = [
    urls.path("api/chat", ask_or_list),
    # The ID of a chat can have any characters, also slashes and line breaks.
    urls.re_path(r"^api/chat/(?P<id>[\s\S]+)/stream\Z", chat),
]


@ensure_csrf_cookie
def page(request: HttpRequest) -> HttpResponse:
    folder_of(request)  # The page sends several requests at once, and all need the same user.
    return HttpResponse()


urlpatterns.append(urls.path("", page))
settings.configure(
    ROOT_URLCONF=__name__,
    SECRET_KEY=os.environ["SECRET_KEY"],
    ALLOWED_HOSTS=["127.0.0.1", "localhost"],
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware"],
)
application = get_wsgi_application()
