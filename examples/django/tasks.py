import os

from app import model
from celery import Celery, signals

from mainstem.blocking import Chats, Mainstem, Runs

celery = Celery("tasks")  # It finds your broker in the variable CELERY_BROKER_URL.
celery.conf.worker_prefetch_multiplier = 1


@celery.task(acks_late=True, ignore_result=True)
def take_run(name: str) -> None:
    runs.take(name)


@signals.worker_ready.connect
def start_runs(**_: object) -> None:
    runs.start()


mainstem = Mainstem(os.environ["DS_URL"].split(","), token=os.environ.get("DS_TOKEN"))
chats = Chats(mainstem)
runs = Runs(chats, model, folder="runs/chat/", job=take_run.delay)
