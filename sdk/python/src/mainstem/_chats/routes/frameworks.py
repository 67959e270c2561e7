"""Turns the requests of Starlette, Django and Flask into `Request`, and a response into what their routes return.

The package depends on none of them. It imports one only after the application has done so.
"""

import asyncio
import contextvars
import functools
import io
import sys
from collections.abc import AsyncGenerator, Awaitable, Callable, Coroutine, Generator, Iterator
from contextlib import AbstractContextManager, aclosing, closing, nullcontext
from importlib import import_module
from typing import Any, Literal, Protocol
from urllib.parse import parse_qsl

from ..._tasks import keep
from ...errors import InvalidRequestError
from ..run.databases import close_databases, has_django, has_own_thread
from .applications import AnswerResponse
from .responses import Headers, Receive, Request, Scope, Send, reader_of

# Flask and the frameworks without a name here take an application of WSGI or ASGI.
Framework = Literal["starlette", "django", "flask", "none"]


class BlockingResponse(Protocol):
    """The type of `mainstem.blocking.AnswerResponse`."""

    status: int
    headers: dict[str, str]
    _whole: bytes | None

    def __iter__(self) -> Iterator[bytes]: ...

    def close(self) -> None: ...


def framework_of(request: object) -> Framework:
    if (framework := _framework_of(request)) != "none":
        return framework
    kind = type(request).__name__
    raise InvalidRequestError(f"request has the type {kind}. Pass the request of FastAPI, Starlette, Django or Flask.")


def question_of(argument: object) -> object:
    """Turns the argument `question` into a `Request` if it is that of a framework, as `request_of` does."""
    return argument if _framework_of(argument) == "none" else request_of(argument)


def calling_framework() -> Framework:
    """Returns the framework whose route is running. Only Starlette leaves no sign of its request."""
    django, flask = sys.modules.get("django.urls"), sys.modules.get("flask")
    if flask and flask.has_request_context():
        return "flask"
    if django and django.get_urlconf():
        return "django"
    return "starlette" if "starlette.responses" in sys.modules else "none"


def request_of(request: Any) -> Request:
    """Call it in the thread of the route. The result can be read in any event loop."""
    framework = framework_of(request)
    if framework == "starlette":
        path, query, headers = request.scope["path"], request.scope.get("query_string", b""), request.scope["headers"]
        read = _in_loop_of_server(reader_of(_parts_of_starlette(request)))
        parameters = request.path_params
    elif framework == "django":
        request = getattr(request, "_request", request)
        path, query, headers = request.path, request.META.get("QUERY_STRING", "").encode(), _raw(request.headers)
        read = functools.partial(_read_file, request.read)
        parameters = request.resolver_match and request.resolver_match.kwargs
    else:
        path, query, headers = request.path, request.query_string, _raw(request.headers)
        # After `request.json`, only the cache has the body.
        cached = getattr(request, "_cached_data", None)
        stream = request.stream if cached is None else io.BytesIO(cached)
        read = functools.partial(_read_file, stream.read)
        parameters = getattr(request, "view_args", None)
    fields = dict(parse_qsl(query.decode("latin-1"), keep_blank_values=True))
    return Request(request.method, path, fields, list(headers), read, (parameters or {}).get("id"))


def response_for(framework: Framework, response: AnswerResponse | BlockingResponse) -> Any:
    whole, status, headers = response._whole, response.status, response.headers
    if framework == "starlette":
        responses = import_module("starlette.responses")
        if whole is not None:
            return responses.Response(whole, status, headers)
        streaming = _starlette_class() if isinstance(response, AnswerResponse) else responses.StreamingResponse
        return streaming(response, status, headers)
    if framework == "django" and whole is not None:
        return import_module("django.http").HttpResponse(whole, status=status, headers=headers)
    if framework == "django":
        content = _async_content(response) if isinstance(response, AnswerResponse) else _content(response)
        # GZipMiddleware would keep the events back, unless the response has an encoding.
        return _django_class()(content, status=status, headers={"content-encoding": "identity", **headers})
    if framework == "flask":
        return import_module("werkzeug.wrappers").Response(response if whole is None else whole, status, headers)
    return response


async def prepare(framework: Framework) -> None:
    """Checks that an async route can stream, and returns its connections to databases before a long wait.

    Django closes them only after the response, so each open tab would keep one.
    """
    asgiref = sys.modules.get("asgiref.sync")
    own_loops = getattr(asgiref.AsyncToSync, "loop_thread_executors", ()) if asgiref else ()
    if framework == "flask" or (framework == "django" and asyncio.get_running_loop() in own_loops):
        cause = "With WSGI, the event loop of an async view ends before its response."
        raise InvalidRequestError(f"{cause} Use mainstem.blocking.Chats in a view without async, or an ASGI server.")
    if framework == "django":
        await import_module("asgiref.sync").sync_to_async(close_databases)()


def start_model(framework: Framework | None, work: Coroutine[Any, Any, None]) -> asyncio.Task[None]:
    """The variables of a request of Django lead to its thread, which a model outlives. None means no request."""
    is_django = framework == "django" if framework else has_django()
    context = contextvars.Context() if is_django else contextvars.copy_context()
    context.run(has_own_thread.set, is_django)
    return keep(context.run(asyncio.create_task, work))


def model_context(framework: Framework) -> AbstractContextManager[object]:
    """Call it in the thread of the route. The thread of a blocking model enters the result."""
    return sys.modules["flask"].current_app.app_context() if framework == "flask" else nullcontext()


def _framework_of(request: object) -> Framework:
    if _is_instance(request, "starlette.requests", "Request"):
        return "starlette"
    # The request of Django REST framework wraps that of Django.
    if _is_instance(getattr(request, "_request", request), "django.http", "HttpRequest"):
        return "django"
    return "flask" if _is_instance(request, "werkzeug.wrappers", "Request") else "none"


def _is_instance(value: object, module: str, name: str) -> bool:
    return module in sys.modules and isinstance(value, getattr(sys.modules[module], name))


def _raw(headers: Any) -> Headers:
    return [(name.lower().encode("latin-1"), value.encode("latin-1", "replace")) for name, value in headers.items()]


async def _parts_of_starlette(request: Any) -> AsyncGenerator[bytes | None, None]:
    try:
        async for part in request.stream():
            yield part
    except import_module("starlette.requests").ClientDisconnect:
        yield None


# Starlette runs a route without async in a thread, and the blocking client has another event loop than the server.
def _in_loop_of_server(
    read: Callable[[int], Coroutine[Any, Any, bytes | None]],
) -> Callable[[int], Awaitable[bytes | None]]:
    if asyncio._get_running_loop():
        return read
    loop = import_module("anyio.from_thread").run_sync(asyncio.get_running_loop)
    return lambda bytes_max: asyncio.wrap_future(asyncio.run_coroutine_threadsafe(read(bytes_max), loop))


async def _read_file(read: Callable[[int], bytes], bytes_max: int) -> bytes | None:
    def read_all() -> bytes | None:
        body = bytearray()
        while len(body) <= bytes_max and (part := read(bytes_max + 1 - len(body))):
            body.extend(part)
        return bytes(body) if len(body) <= bytes_max else None

    return await asyncio.get_running_loop().run_in_executor(None, read_all)


# A middleware can use the database after the view.
def _content(response: BlockingResponse) -> Generator[bytes, None, None]:
    with closing(response):
        close_databases()
        yield from response


async def _async_content(response: AnswerResponse) -> AsyncGenerator[bytes, None]:
    async with aclosing(response._chunks) as chunks:
        await prepare("django")
        async for chunk in chunks:
            yield chunk


@functools.cache
def _starlette_class() -> Any:
    # The response must not end with its connection, and must break without an exception.
    async def call(self: Any, scope: Scope, receive: Receive, send: Send) -> None:
        await self.body_iterator._send(self.status_code, self.raw_headers, receive, send)
        if self.background:
            await self.background()

    return type("AnswerResponse", (import_module("starlette.responses").StreamingResponse,), {"__call__": call})


@functools.cache
def _django_class() -> Any:
    # With ASGI, Django reads blocking content to its end before it sends the first byte.
    async def parts(self: Any) -> AsyncGenerator[bytes, None]:
        content = self.streaming_content
        if self.is_async:
            async with aclosing(self._iterator):
                async for part in content:
                    yield part
            return
        values, read = iter(content), import_module("asgiref.sync").sync_to_async(next)
        while (part := await read(values, None)) is not None:
            yield part

    return type("AnswerResponse", (import_module("django.http").StreamingHttpResponse,), {"__aiter__": parts})
