"""The forked children of one worker can crash together, so they separate their suspects as one process does."""

import subprocess
import sys

SCRIPT = """
import asyncio, multiprocessing, types
from mainstem._chats.attempts.forks import Forks
from mainstem._chats.attempts.seats import Seats
from mainstem._chats.attempts.tally import NextAttempt

class Store:
    _connection = types.SimpleNamespace(start=asyncio.create_task)

    async def set_labels(self, *_):
        pass

def serve(pipe):
    seats, further = Seats(Store(), None, forks), NextAttempt("lost", "further", 2, True)
    while True:
        if pipe.recv() == "end":
            pipe.send(seats.leave(seat))
        elif seats.admit(seat := seats.take(), further):
            seats.hold(seat, "runs/key.3", further)
            asyncio.run(seats.begin_work(seat))
            pipe.send("shared" if seat.is_shared else "alone")
        else:
            pipe.send("waits")

def start():
    own, other = context.Pipe()
    child = context.Process(target=serve, args=[other], daemon=True)
    child.start()
    other.close()
    return child, lambda order: own.send(order) or own.recv()

forks, context = Forks(), multiprocessing.get_context("fork")
(_, first), (child, second) = start(), start()
print(first("begin"), second("begin"))
first("end")
print(second("begin"), first("begin"))
child.kill()
child.join()
print(first("begin"))
"""


def test_one_child_runs_a_suspect_until_it_ends_or_dies() -> None:
    output = subprocess.check_output([sys.executable, "-c", SCRIPT], text=True)
    assert output.splitlines() == ["shared waits", "shared waits", "shared"]
