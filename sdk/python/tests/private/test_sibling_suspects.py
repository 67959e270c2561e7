"""The forked children of one worker can crash together, so they separate their suspects as one process does."""

import subprocess
import sys

SCRIPT = """
import asyncio, multiprocessing
from mainstem._chats.attempts.forks import Forks
from mainstem._chats.attempts.suspects import Suspects
from mainstem._chats.attempts.tally import NextAttempt

class Store:
    async def set_labels(self, *_):
        pass

def serve(pipe):
    suspects = Suspects(Store(), lambda: None, forks)
    while True:
        if pipe.recv() == "end":
            pipe.send(suspects.remove(suspect))
        elif suspect := suspects.add(NextAttempt("lost", "further", 2, True)):
            suspect.lease = "runs/key.3"
            asyncio.run(suspects.mark())
            pipe.send("shared" if suspect.is_shared else "alone")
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


def test_one_child_has_the_turn_until_it_ends_or_dies() -> None:
    output = subprocess.check_output([sys.executable, "-c", SCRIPT], text=True)
    assert output.splitlines() == ["shared waits", "shared waits", "shared"]
