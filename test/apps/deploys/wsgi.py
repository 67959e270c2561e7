"""The project of Django for the views of docs/guides/jobs.md."""

from importlib import import_module

from django.conf import settings
from django.core.wsgi import get_wsgi_application

settings.configure(ROOT_URLCONF="views", ALLOWED_HOSTS=["127.0.0.1"])
application = get_wsgi_application()
import_module("views")  # With --preload, the runs then precede the fork.
