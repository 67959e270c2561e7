"""Runs that outlive a process. A run keeps one stream through all its attempts, and each attempt fences the others.

The lease of this stream is the deadline: it runs out while no attempt is alive, and the server then ends the answer.
A folder of lease streams starts the next attempt.
"""
