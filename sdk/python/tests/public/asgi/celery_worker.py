"""The worker of test_celery_runs.py. Its first tool waits for a file, and further files show its progress."""

import os
import time
from collections.abc import Iterator
from pathlib import Path

from celery import Celery, signals

from mainstem import parts
from mainstem.blocking import Chats, Mainstem, ModelRun, Runs

import times

celery = Celery()
celery.conf.update(worker_prefetch_multiplier=1, worker_proc_alive_timeout=600)
celery.conf.worker_pool_start_method = os.environ["START_METHOD"]


def model(run: ModelRun) -> Iterator[object]:
    try:
        if run.attempt == 1:
            yield parts.ToolCall("a", "a", {})
            Path(f"tool.{os.getpid()}").touch()
            while not Path("release").exists():
                time.sleep(0.02)
            yield parts.ToolResult("a", "ok")
            # Only a hand-over ends this attempt.
            while not run.wait_for_stop(0.1):
                run.save()
        else:
            yield "end"
    finally:
        time.sleep(0.3)
        Path(f"charged.{run.attempt}").touch()


@celery.task(name="take", acks_late=True, ignore_result=True)
def take(name: str) -> None:
    runs.take(name)


@signals.worker_ready.connect
def start(**_: object) -> None:
    runs.start()


times.reset()
mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ["DS_TOKEN"])
options = {"format": "parts", "grace_seconds": 3600, "deadline_seconds": 7200}
runs = Runs(Chats(mainstem, lease_seconds=3600), model, folder=os.environ["FOLDER"], job=take.delay, **options)
