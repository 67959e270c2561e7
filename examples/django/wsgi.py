"""The settings of Django, and the page."""

import os
from pathlib import Path

import views
from app import user_of
from django import urls
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import ensure_csrf_cookie


@ensure_csrf_cookie
def page(request: HttpRequest) -> HttpResponse:
    user_of(request)  # The page sends several requests at once, and all need the same user.
    # The routes are those of the example with FastAPI, so the page is the same too.
    return HttpResponse((Path(__file__).parents[1] / "fastapi" / "index.html").read_bytes())


urlpatterns = [*views.urlpatterns, urls.path("", page)]
settings.configure(
    ROOT_URLCONF=__name__,
    SECRET_KEY=os.environ["SECRET_KEY"],
    ALLOWED_HOSTS=["127.0.0.1", "localhost"],
    SESSION_ENGINE="django.contrib.sessions.backends.signed_cookies",
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware", "django.middleware.csrf.CsrfViewMiddleware"],
)
application = get_wsgi_application()
