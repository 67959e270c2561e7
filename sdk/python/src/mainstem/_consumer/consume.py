"""`consume` and `webhook`. Both run a worker."""

import asyncio
from typing import Any

from .. import _times
from .._connection import Connection
from ..errors import InvalidRequestError, UnavailableError, WebhookError
from .handler import Consumer
from .policy import consume_policy, webhook_policy
from .slots import Slots
from .stopping import to_its_end
from .subscription import subscribe
from .webhooks import WebhookVerifier
from .worker import Worker


async def consume(
    consumer: Consumer,
    connection: Connection,
    selection: dict[str, Any],
    start: str,
    wake_on: str,
    lease_seconds: float,
) -> None:
    """Handles the messages of a subscription until it is cancelled."""
    while True:
        try:
            await subscribe(consumer, connection, selection, start, wake_on, lease_seconds)
            break
        except UnavailableError as error:
            if connection.is_closed:
                raise
            consumer.report(error)
        await asyncio.sleep(_times.CONSUMER_SECONDS)
    # A subscription that an operator deletes is not created again, because it would repeat all messages.
    worker = Worker(consumer, connection, consume_policy(consumer))
    await to_its_end(consumer, worker.stop, worker.run())


class Webhook:
    """Serves the requests of a webhook."""

    def __init__(self, consumer: Consumer, seconds: float) -> None:
        if not (isinstance(seconds, int | float) and seconds > 0):
            raise InvalidRequestError("seconds is not a positive number. Pass a time such as 20.")
        self._consumer = consumer
        self._seconds = min(seconds, _times.WAKE_SECONDS_MAX)
        self._slots = Slots(consumer.concurrency)

    async def receive(
        self, connection: Connection, verifier: WebhookVerifier, body: bytes | str, signature: str | None
    ) -> int:
        """Returns the status of the response."""
        name = self._consumer.name
        try:
            wake = await verifier.verify(body, signature)
            if wake.subscription_id != name:
                raise WebhookError(f"The webhook is for {wake.subscription_id}, not for {name}. Check its URL.")
            if self._slots.is_full():
                return 503
            policy = webhook_policy(self._consumer, wake.callback_token)
            worker = Worker(self._consumer, connection, policy, self._slots if policy.awaits_strays else None)
            timer = connection.loop.call_later(self._seconds, worker.stop)
            try:
                await to_its_end(self._consumer, worker.stop, worker.run())
            finally:
                timer.cancel()
            return 204
        except Exception as error:
            self._consumer.report(error)
            return 401 if isinstance(error, WebhookError) else 503
