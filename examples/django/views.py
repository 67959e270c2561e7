from app import user_of
from django import urls
from django.http import HttpRequest, HttpResponseBase
from tasks import chats, runs

from mainstem import path


def ask_or_list(request: HttpRequest) -> HttpResponseBase:
    user = user_of(request)
    folder = path("users/{}/chats/", user)
    if request.method != "POST":
        return chats.serve_list(folder, request)
    return chats.answer(folder, request, runs, data={"user": user})


def chat(request: HttpRequest, id: str) -> HttpResponseBase:
    return chats.serve(path("users/{}/chats/", user_of(request)), request)


urlpatterns = [
    urls.path("api/chat", ask_or_list),
    # The ID of a chat can have any characters, also slashes and line breaks.
    urls.re_path(r"^api/chat/(?P<id>[\s\S]+)/stream\Z", chat),
]
