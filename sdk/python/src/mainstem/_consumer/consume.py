"""`consume` and `webhook`. Both run a worker, or fall back to wakes where the fetch request is not available."""

import asyncio
from contextlib import suppress

from .. import _times
from .._connection import Connection
from .._webhooks import WebhookVerifier
from ..errors import InvalidRequestError, UnavailableError, WebhookError, WrongUrlError
from ..errors import PermissionError as DeniedError
from .compat.fallback import Fallback
from .handler import Consumer
from .policy import consume_policy, webhook_policy
from .slots import Slots
from .stopping import to_its_end
from .subscription import create_wake_stream, subscribe
from .support import FetchSupport
from .worker import Worker


async def consume(
    consumer: Consumer, connection: Connection, pattern: str, start: str, wake_on: str, lease_seconds: float
) -> None:
    """Handles the messages of a subscription until it is cancelled."""
    support, fallback, wake_stream = FetchSupport(consumer), Fallback(consumer), None
    while True:
        try:
            # A subscription that an operator has deleted is not created again, because it would repeat all messages.
            if wake_stream is None:
                wake_stream = await subscribe(consumer, connection, pattern, start, wake_on, lease_seconds)
            if not wake_stream or await support.may_work(connection):
                if wake_stream:
                    with suppress(DeniedError):
                        await create_wake_stream(connection, wake_stream)
                worker = Worker(consumer, connection, consume_policy(consumer))
                refusal = await to_its_end(consumer, worker.stop, worker.run())
                assert refusal  # Each other end raises an exception.
                if not wake_stream:
                    raise refusal
                support.on_refusal(refusal)
            if await fallback.consume(connection, wake_stream, support):
                continue
        except (UnavailableError, WrongUrlError) as error:  # A proxy can respond with 404 while it has no node.
            if connection.is_closed or (isinstance(error, WrongUrlError) and wake_stream is None):
                raise
            consumer.report(error)
        await asyncio.sleep(_times.CONSUMER_SECONDS)


class Webhook:
    """Serves the requests of a webhook."""

    def __init__(self, consumer: Consumer, seconds: float) -> None:
        if not (isinstance(seconds, int | float) and seconds > 0):
            raise InvalidRequestError("seconds is not a positive number. Pass a time such as 20.")
        self._consumer = consumer
        self._seconds = min(seconds, _times.WAKE_SECONDS_MAX)
        self._slots = Slots(consumer.concurrency)
        self._support = FetchSupport(consumer)
        self._fallback = Fallback(consumer)

    async def receive(
        self, connection: Connection, verifier: WebhookVerifier, body: bytes | str, signature: str | None
    ) -> int:
        """Returns the status of the response."""
        name = self._consumer.name
        try:
            wake = await verifier.verify(body, signature)
            if wake.subscription_id != name:
                raise WebhookError(f"The webhook is for {wake.subscription_id}, not for {name}. Check its URL.")
            if await self._support.may_work(connection):
                if self._slots.is_full():
                    return 503
                policy = webhook_policy(self._consumer, wake.callback_token)
                worker = Worker(self._consumer, connection, policy, self._slots if policy.awaits_strays else None)
                timer = connection.loop.call_later(self._seconds, worker.stop)
                try:
                    refusal = await to_its_end(self._consumer, worker.stop, worker.run())
                finally:
                    timer.cancel()
                if not refusal:
                    return 204
                self._support.on_refusal(refusal)
            return await self._fallback.serve(connection, wake, self._seconds)
        except Exception as error:
            self._consumer.report(error)
            return 401 if isinstance(error, WebhookError) else 503
