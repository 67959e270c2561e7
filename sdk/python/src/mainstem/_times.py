"""All times of the package that are no option. Read each as `_times.NAME` when it is used, so that tests can change it.

A new time needs a line in tests/times.py, which states how tests change it.
"""

# Requests

# A node responds to a write within 10 s, and sends a comment in SSE every 15 s.
REQUEST_SILENCE_SECONDS = 15.0
LIVE_SILENCE_SECONDS = 45.0
# A request is repeated for this time, unless the application has set `retry_seconds`. That outlasts an election.
RETRY_SECONDS = 60.0
# A waiting client gets an error after this time, unless the application has set `retry_seconds`.
IMPATIENT_SECONDS = 5.0
# Without any response so far, a wrong URL is more probable than an outage.
FIRST_CONTACT_SECONDS = 2.0
# The longest pause before the repetition of a request doubles from the first of these times to the second.
BACKOFF_SECONDS = 0.025
BACKOFF_SECONDS_MAX = 1.0
# A proxy can ask for any pause with Retry-After, while another node is ready.
RETRY_AFTER_SECONDS_MAX = 10
# All live reads of a node end together. Each reader, and each follower of a folder, waits a random part of this time.
READ_RECONNECT_SECONDS = 0.25
FOLLOW_RECONNECT_SECONDS = 0.5
# A slow read keeps the next read of a burst waiting for at most this time.
PLACE_SECONDS = 5.0
# A request that was on its way during an erase has usually arrived after this time.
IN_FLIGHT_SECONDS = 0.5
# Under gevent, `close` looks at this interval whether the thread of the event loop has exited.
THREAD_EXIT_SECONDS = 0.001

# Tokens and webhooks

# A token function that takes longer counts as an outage.
TOKEN_CALL_SECONDS = 15.0
# After two new tokens that were also forbidden, status 403 causes a call at most at this interval.
FORBIDDEN_PAUSE_SECONDS = 5.0
# An older signature of a webhook can be a replay.
SIGNATURE_AGE_SECONDS_MAX = 300
# A key that the cluster has removed is valid for at most this time.
KEYS_AGE_SECONDS_MAX = 300
# An unknown key causes at most one request in this time, because anyone can send one.
KEYS_AGE_SECONDS_MIN = 1

# Consumers

# A consumer that works acknowledges its progress at this interval, and learns of further streams.
ACK_SECONDS = 0.25
# The first pause after a failure, the length of a visit while other streams wait, and the longest work without an
# acknowledgement.
CONSUMER_SECONDS = 1.0
# A shared worker gives a stream back after this time, so that a new worker can get it.
SHARED_SLICE_SECONDS = 5.0
# Running handlers get this time to finish before a fetch, so that one request acknowledges them all.
LINGER_SECONDS = 0.003
# An idle fetch waits this long for work, which is below the idle timeout of common proxies.
FETCH_WAIT_SECONDS = 20.0
# A worker waits this long for a cancelled handler, and at least as long for a silent node.
GRACE_SECONDS = 5.0
# The token of a wake is valid for a day, so a webhook works for at most this time.
WAKE_SECONDS_MAX = 12 * 3600.0

# Writers

# A heartbeat also finds out that another client has closed the stream, so it is more frequent than the lease needs.
HEARTBEAT_SECONDS = 1.0
# After this time without an append, a writer that watches its stream waits for a stop with a live read.
WRITER_PAUSE_SECONDS = 0.25
# An abort waits at most this time for the reason why the stream is closed.
EXPLAIN_SECONDS = 3.0
# An exception of the application waits at most this time for the will, so that Ctrl-C works without a node.
WILL_SECONDS = 5.0
# After the end of its answer, a source that is already being closed has this time until it is cancelled.
CLEANUP_SECONDS = 5.0
# With one request for each token, 200 answers would use a whole core. The appends for which no caller waits therefore
# get slots in time, and each carries the tokens that have arrived meanwhile.
SLOT_SECONDS = 0.001
# A part of a shared request needs much less CPU time than a request.
PART_SLOT_SECONDS = 0.0005
# Readers would notice a longer wait for a slot.
SLOT_WAIT_SECONDS_MAX = 0.5
# Messages for which no user waits are collected for this time. Other readers are behind by half of it on average, and a
# crash can lose all of it.
TICK_SECONDS = 0.2
# The time between two shared requests whose appends no caller awaits. An append waits for half of it on average.
COLLECT_SECONDS = 0.02
# A client counts as busy for this time after its writers have shared a request.
SHARING_SECONDS = 1.0
# After a failed shared request, appends go alone for this time. It doubles with each further failure.
UNSHARED_SECONDS = 1.0
UNSHARED_SECONDS_MAX = 60.0
# A ticket is valid for 10 s.
TICKET_SECONDS = 8.0
# The nodes remember a temporary producer for 15 minutes. The rest is for a slow request and for their clocks.
DOUBT_SECONDS = 300.0
# A burst of appends waits at most this time for the response that can bring a direct ticket.
ASK_SECONDS = 1.0
# While the writers of a blocking client share requests, its loop takes their tokens at this interval.
DEFER_SECONDS = 0.025

# The logs of chats and sessions

# The longest pause after a conflict with another writer grows by this time with each conflict.
CONFLICT_SECONDS = 0.01
# The writer of a long change counts as dead if the log has not grown in this time.
PARTIAL_SECONDS = 1.0
# A missing log has no live read, so a poll looks for it at this interval.
MISSING_LOG_SECONDS = 1.0
# A tab whose prefix has no live read left looks for a change at this interval.
CHECK_SECONDS = 1.0
# After a node has had no room for a live read, each prefix has only its share for this time.
CROWDED_SECONDS = 60.0
# A reader leaves this time to the writer of a closed stream, which adds the end itself if it is alive.
RESCUE_SECONDS = 2.0
# A user message waits this long for each earlier one, whose server can have died. It then answers them together.
PRECEDENCE_SECONDS = 2.0

# Runs

# After a failure of the store, a run tries it again at this interval. A waiting run checks the one before it as often.
WATCH_SECONDS = 1.0
# With a full buffer, the answer continues without the store when the store has taken nothing for this time.
STALL_SECONDS = 3.0
# With a full buffer, the model waits this long for the client. The client then gets the rest from the store.
SLOW_CLIENT_SECONDS = 0.25
# A run leaves this time to a stopped one of its process, whose end can have more events than its stream.
SETTLE_SECONDS = 1.0
# A stopped run waits for the results of its running tools for the first of these times. The next request waits for
# its end for the second one.
LATE_RESULT_SECONDS = 5.0
LATE_END_SECONDS = 6.0
# A stop and a reload wait this long for a run of their own process to reach the store.
LOCAL_RUN_SECONDS = 1.0
# The end of a response waits this long for the store, so that the next request finds the answer ended.
END_SECONDS = 1.0
# A refusal waits this long for the deletion of the run's stream, so that a repeated request finds its ID free.
FREE_ID_SECONDS = 1.0
# A tab has the ID of its run before the store has the stream. Its request waits for the first of these
# times, and looks for the stream at the interval of the second.
KNOWN_RUN_SECONDS = 5.0
MISSING_RUN_SECONDS = 0.1
# A thread of LangGraph waits this long for a sign of the event loop, which can itself be waiting for the thread.
BLOCKED_SECONDS = 10.0

# Responses

# Proxies and serverless platforms commonly end a silent request after 30 s.
POLL_SECONDS_MAX = 25
# A WSGI server notices a client that has left only when it sends something.
KEEP_ALIVE_SECONDS = 3.0
# A signal handler must take no lock, so a request looks for its sign at this interval. A tab that asks again while
# the server still accepts requests also waits this long.
POLL_SIGNAL_SECONDS = 1.0
# A process that is still alive after this time has ignored the signal.
SIGNAL_AGE_SECONDS_MAX = 60.0

# Attempts

# The next preliminary result of a call waits this long for each KiB of those before it.
PREVIEW_SECONDS = 0.064
# A tool waits this long for the event with its call.
TOOL_CALL_SECONDS = 60.0
# An attempt that ends early waits this long for its last messages, and as long for the end of its lease stream.
FLUSH_SECONDS = 5.0
# A sender that does not repeat its request waits this long for the log. Proxies end a silent request after 30 s.
ENTRY_SECONDS = 25.0
# `Runs.start` waits this long for the check of its rights. At SIGHUP, uvicorn gives a new worker 5 s.
START_SECONDS = 3.0
# All servers learn of a run together. After a random part of this time, most of them find it taken.
SPREAD_SECONDS = 0.2
# A server checks a run without a server at least this often. A suspect below its limit waits as long for others.
BACKLOG_SECONDS = 60.0
# The pause after a failure to take a run doubles from the first of these times to the second.
TAKE_RETRY_SECONDS = 0.5
TAKE_RETRY_SECONDS_MAX = 15.0
# The pause until a queue gets another task for a run that no worker has taken doubles from the first of these times to
# the second. An attempt that waits for an earlier run looks at the first interval whether that run has a server.
RESEND_SECONDS = 5.0
RESEND_SECONDS_MAX = 60.0
# A signal handler must take no lock, so a task of `Runs` looks for its sign at this interval.
RUNS_SIGNAL_SECONDS = 0.2

# The middleware

# The `send` with the end of a body takes this time. An application that cancels it has failed.
LAST_SEND_SECONDS = 0.01
# Proxies end a response that is silent for 30 or 60 s.
MIDDLEWARE_KEEP_ALIVE_SECONDS = 15.0

# OpenAI stores the items of a response for 30 days. A prompt refers to one only for this time.
PROVIDER_ITEM_SECONDS = 29 * 86_400

# The leases of runs, in whole seconds

# The pause after a failure of a model doubles up to this time, unless its provider asks for more.
PAUSE_SECONDS_MAX = 30
# A run fails if its provider asks for a longer pause.
ASKED_PAUSE_SECONDS_MAX = 3600
# A model that has sent no token for this time counts as silent, however slowly it wrote before.
MODEL_GAP_SECONDS_MAX = 2.0
# A further attempt that waits for another suspect gets at least this lease, which outlasts the pause until next try.
SUSPECT_LEASE_SECONDS = 120
# The nodes accept no longer lease.
LEASE_SECONDS_MAX = 86_400

# The TTLs of streams, in whole seconds

# The claim of a tool call passes to another tab after this time without a renewal.
CLAIM_SECONDS = 15
# A stop that precedes the stream of its run outlives the repetitions of the request that creates this stream.
EARLY_STOP_SECONDS = 300
# A lease stream outlasts the deadline of its run by this time, in which a server can still add the end to the log.
LEASE_SPARE_SECONDS = 86_400
# The nodes report a run that no server has taken after a quarter of its deadline, or after this time.
TAKE_WITHIN_SECONDS_MAX = 120
# The time in which a tab must send the user message for an upload. Until then, no user can free its part of a quota.
UPLOAD_SECONDS = 900
# A file that no message of the log names yet outlasts the stream of its answer by this time.
FILE_SPARE_SECONDS = 86_400
# The state of an agent waits this long for an approval, unless its chat expires earlier.
JOURNAL_SECONDS = 30 * 86_400
# A close can replace a TTL, but cannot remove it.
FOREVER_SECONDS = 100 * 365 * 86_400
# The files of a chat in use, and the log of a run, are renewed at least once in this time, also with a long TTL.
RENEWAL_SECONDS_MAX = 3600
