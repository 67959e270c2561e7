from contextlib import aclosing

import pytest

from mainstem import ClosedError, InvalidRequestError, LeaseExpiredError, Mainstem, NotFoundError, blocking

from cluster import Cluster


async def test_merges_the_labels_of_concurrent_writes(client: Mainstem, name: str) -> None:
    title = "Café + 😀 &=%\n"
    writer = await client.writer(name, labels={"title": title, "state": "new", "draft": "1"})
    writer.write(1)
    writer.write(2, labels={"a": "1"})
    writer.write(3, labels={"b": "2", "draft": ""})
    await writer.close(4, labels={"state": "done"})
    await client.set_labels(name, {"a": "", "c": "3"})
    info = await client.info(name)
    assert (info.labels, info.close_reason) == ({"title": title, "state": "done", "b": "2", "c": "3"}, "request")
    with pytest.raises(NotFoundError):
        await client.set_labels(f"{name}/missing", {"a": "1"})


async def test_refuses_bad_labels_before_they_can_end_a_writer(client: Mainstem, name: str) -> None:
    async with client.writer(name) as writer:
        for labels in ({"a b": "1"}, {"a": 1}, {"a": True}, {"a": "\ud800"}, {"a": "é" * 512}, "a=1"):
            with pytest.raises(InvalidRequestError):
                writer.write(1, labels=labels)
        writer.write(2, labels={"a": "é" * 511})
    with pytest.raises(InvalidRequestError, match="more than 1024 bytes"):
        await client.set_labels(name, {"b": "1"})
    assert [message async for message in client.messages(name)] == [2]


async def test_lists_and_follows_the_streams_with_a_label(client: Mainstem, name: str) -> None:
    await client.append(f"{name}/a", 1, create=True, labels={"state": "a&b"})
    await client.create(f"{name}/b")
    assert [entry.labels for entry in sorted({e async for e in client.list(name)}, key=str)] == [{"state": "a&b"}, {}]
    assert [entry.name async for entry in client.list(name, labels={"state": "a&b"})] == [f"{name}/a"]
    async with aclosing(client.follow(name, labels={"state": True})) as folders:
        assert len((await anext(folders)).streams) == 1
        await client.set_labels(f"{name}/a", {"state": ""})
        while (await anext(folders)).streams:
            pass


async def test_a_stop_with_the_will_is_no_expired_lease(client: Mainstem, name: str) -> None:
    writer = await client.writer(name, will="end", lease_seconds=600)
    await client.stop(name, "end")
    with pytest.raises(ClosedError) as raised:
        await writer.write(1)
    assert not isinstance(raised.value, LeaseExpiredError)


def test_the_blocking_client_has_labels(cluster: Cluster, name: str) -> None:
    with blocking.Mainstem(cluster.urls, token=cluster.api_key) as client:
        writer = client.writer(name, labels={"a": "1"})
        writer.write(1, labels={"b": "2"})
        client.append_all(name, [2], labels={"c": "3"})
        writer.close(labels={"d": "4"})
        client.set_labels(name, {"a": ""})
        assert client.info(name).labels == {"b": "2", "c": "3", "d": "4"}


async def test_lists_a_failed_writer_unlike_a_stopped_or_a_complete_one(client: Mainstem, name: str) -> None:
    complete, stopped, failed, own, raising = [
        await client.writer(f"{name}/{i}", will="lost", lease_seconds=600) for i in range(5)
    ]
    await complete.close("lost")
    await client.stop(stopped.name)
    with pytest.raises(ClosedError):
        await stopped.fail()
    await failed.fail()
    await own.close("error", failed=True)
    with pytest.raises(KeyError):
        async with raising:
            raise KeyError
    reasons = [entry.close_reason async for entry in client.list(f"{name}/")]
    assert reasons == ["request"] * 2 + ["lease_expired"] * 3
    assert [entry.close_cause async for entry in client.list(f"{name}/")] == [None] * 2 + ["failure"] * 3


async def test_advises_no_longer_lease_after_a_reported_failure(client: Mainstem, name: str) -> None:
    writer = await client.writer(name, will="lost", lease_seconds=600)
    await (await client.writer(name, lease_seconds=600)).fail()
    with pytest.raises(LeaseExpiredError, match="as failed"):
        await writer.write(1)
    info = await client.info(name)
    assert info
    assert info.close_cause == "failure"
