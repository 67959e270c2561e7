"""Writes an answer with a TTL, a lease and safe retries. Uses only the standard library."""

import json
import os
import time
import urllib.error
import urllib.request
import uuid

origin = os.environ.get("MAINSTEM_ORIGIN", "http://127.0.0.1:4437")
url = f"{origin}/v1/stream/chat/{uuid.uuid4()}"


def send(method, headers, body=b""):
    """Repeats the request for up to a minute after a network error, 429 or 5xx."""
    request = urllib.request.Request(url, body, {"Content-Type": "application/json", **headers}, method=method)
    deadline = time.monotonic() + 60
    while True:
        try:
            urllib.request.urlopen(request, timeout=3).close()
            return
        except OSError as error:
            rejected = isinstance(error, urllib.error.HTTPError) and error.code < 500 and error.code != 429
            if rejected or time.monotonic() > deadline:
                raise
            time.sleep(0.2)


# Each append renews the lease. A model with longer pauses also needs heartbeats.
send("PUT", {"Stream-TTL": "3600", "Stream-Lease": "10", "Stream-Will": json.dumps("[incomplete]")})
print(f"curl -N '{url}?offset=-1&live=sse'", flush=True)
for seq in range(50):
    producer = {"Producer-Id": "writer", "Producer-Epoch": "0", "Producer-Seq": str(seq)}
    send("POST", producer, json.dumps(f"w{seq + 1} ").encode())
    time.sleep(0.1)
send("POST", {"Stream-Closed": "true"})
