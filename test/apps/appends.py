"""Appends with the Python package, one message at a time: python appends.py COUNT ORIGIN AUTHORIZATION"""

import sys

from mainstem.blocking import Mainstem

count, origin, authorization = sys.argv[1:]
with Mainstem(origin, token=authorization.removeprefix("Bearer ")) as mainstem:
    writer = mainstem.writer("python", lease_seconds=200)
    for i in range(int(count)):
        writer.write(i).result()
    writer.release()
