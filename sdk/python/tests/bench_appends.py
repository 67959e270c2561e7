"""One run of sdk/js/test/appends.bench.ts in Python: bench_appends.py mainstem|nats LOAD"""

import asyncio
import json
import os
import sys
import time
import uuid

import nats

from mainstem import Mainstem

LOAD = json.loads(sys.argv[2])
FOLDER = uuid.uuid4().hex


class Ours:
    async def open(self) -> None:
        self._client = Mainstem(os.environ["DS_URL"], token=os.environ["DS_TOKEN"])
        self._indexes: dict[int, int | None] = {}

    async def append(self, stream: int, message: object, id: str | None, creates: bool) -> None:
        self._indexes[stream] = await self._client.append(f"{FOLDER}/{stream}", message, id=id, create=creates or None)

    async def count(self) -> int:
        return sum(index + 1 for index in self._indexes.values() if index is not None)


class Nats:
    async def open(self) -> None:
        self._client = (await nats.connect(os.environ["NATS_URL"])).jetstream(timeout=60)
        await self._client.add_stream(name=FOLDER, subjects=[f"{FOLDER}.*"])

    async def append(self, stream: int, message: object, id: str | None, _creates: bool) -> None:
        headers = {"Nats-Msg-Id": id} if id else None
        await self._client.publish(f"{FOLDER}.{stream}", json.dumps(message).encode(), headers=headers)

    async def count(self) -> int:
        return int((await self._client.stream_info(FOLDER)).state.messages)


async def send(appender: Ours | Nats, orders: range, *, creates: bool) -> None:
    rest, streams = iter(orders), LOAD["streams"]

    async def work() -> None:
        for order in rest:
            event = {"type": "placed", "order": order, "user": f"user-{order % 10_007}"}
            event["items"] = [{"sku": f"sku-{order % 997}", "count": 1 + order % 3}]
            event["note"] = "Leave it at the front desk."
            id = str(uuid.uuid4()) if LOAD["hasIds"] else None
            await appender.append(order % streams if streams else order, event, id, creates)

    await asyncio.gather(*(work() for _ in range(LOAD["inFlight"])))


async def main() -> None:
    appender, calls = Nats() if sys.argv[1] == "nats" else Ours(), LOAD["calls"]
    await appender.open()
    await send(appender, range(calls // 2), creates=True)
    before = time.process_time()
    await send(appender, range(calls // 2, calls // 2 + calls), creates=not LOAD["streams"])
    seconds = time.process_time() - before
    assert await appender.count() == calls // 2 + calls
    print(seconds / calls * 1e6)


asyncio.run(main())
