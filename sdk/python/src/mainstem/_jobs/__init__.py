"""Runs that outlive a process. A run keeps one stream through all its attempts, and each attempt fences the others.

The lease of this stream is the deadline: it runs out while no attempt is alive, and the server then ends the answer.
Either a queue starts the next attempt (`Chats.write`), or a folder of lease streams does (`Runs`).

start        creates the stream, whose first message describes the run
reservation  a view has entered the log, and leaves the model to a job
first        a request of `Runs` has entered the log, and calls the model itself
stored       reads the stream, and appends the next attempt
progress     what this attempt keeps of the earlier ones
attempt      its turn, and the call of its model
steps        stores each call before its tool, and each result before the next step
run          the states and the end of each attempt
job          one delivery of a task
leases       the streams that show a dead attempt
runs, taker  `Runs`, and its work in one event loop
events       the answer of a job for `EventSource`
"""

from .events import response
from .job import AttemptOutcome, Job, JobOutcome
from .reservation import Reservation, reserve
from .runs import AttemptStart, Runs

__all__ = ["AttemptOutcome", "AttemptStart", "Job", "JobOutcome", "Reservation", "Runs", "reserve", "response"]
