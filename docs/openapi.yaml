# Edit this file by hand. `go test ./test/openapi` compares it with the server.
openapi: 3.1.0
info:
  title: Mainstem
  version: '1'
  summary: A clustered stream store that implements the Durable Streams protocol.
  license: {name: Apache 2.0, identifier: Apache-2.0}
  description: |
    Every node accepts every request. docs/http-api.md explains the behaviour. Later releases add fields, headers and
    reasons, so ignore those that you do not know.

    **Slashes in names.** A stream name can have several segments, which a path parameter of OpenAPI cannot express.
    `{name}` is marked with `x-multi-segment`. Generated clients escape its slashes, and `a%2Fb` is another stream than
    `a/b`. Let the client replace `%2F` with `/` in the path, or use names without slashes.

    **Streamed bodies.** `x-events` has the schema of the data of each server-sent event, and `x-lines` that of each line.

    **Headers of all responses.** Besides the listed headers and those of the transfer, each response can have
    `X-Content-Type-Options`, `Cross-Origin-Resource-Policy`, `Vary` and the headers of CORS.

    **Not listed.** Aliases of the base path, the files of the console, the preflight requests of browsers, and HEAD
    for paths other than streams. All requests below the base path accept the headers `traceparent` and `tracestate`.
servers:
  - {url: 'http://127.0.0.1:4437'}
security:
  - {bearer: []}
  - {queryToken: []}
  - {}
tags:
  - {name: streams, description: The protocol and its extensions.}
  - {name: folders, description: 'Many streams, selected by the start of their names.'}
  - {name: subscriptions, description: Consumers and webhooks. See docs/guides/subscriptions.md.}
  - {name: webhooks, description: The request that Mainstem sends to your application.}
  - {name: server, description: What a client can find out about the server and its own rights.}
  - {name: monitoring, description: 'With `server.admin_address`, only that port serves the metrics.'}
  - name: cluster
    description: With `server.admin_address`, only that port serves these operations. An embedded node has only the
      status.
  - name: storage
    description: Backups and the tier. They use the same port as the operations of the cluster.

paths:
  /v1/stream/{name}:
    parameters:
      - {$ref: '#/components/parameters/name'}
    put:
      operationId: createStream
      tags: [streams]
      summary: Create a stream or a fork
      description: Content-Type becomes the type of the stream, also without a body. The body becomes its first content.
        Needs the scope `create`.
      parameters:
        - name: Stream-TTL
          in: header
          description: The lifetime in seconds, which reads and writes renew. Excludes Stream-Expires-At.
          schema: {type: integer, format: int64, minimum: 0}
        - name: Stream-Expires-At
          in: header
          description: The expiry time.
          schema: {type: string, format: date-time}
        - name: Stream-TTL-After-Close
          in: header
          description: The TTL in seconds that replaces the lifetime when the stream is closed.
          schema: {type: integer, format: int64, minimum: 1}
        - name: Stream-Retention-Bytes
          in: header
          description: Keeps this number of newest bytes.
          schema: {type: integer, format: int64, minimum: 1}
        - name: Stream-Retention-Age
          in: header
          description: Keeps an append for this number of seconds.
          schema: {type: integer, format: int64, minimum: 1}
        - name: Stream-Compact
          in: header
          description: Keeps only the last version of each row of the State Protocol.
          schema: {type: string, enum: [state]}
        - name: Stream-Forked-From
          in: header
          description: The path of the source, such as `/v1/stream/chat`.
          schema: {type: string}
        - name: Stream-Fork-Offset
          in: header
          description: The fork point. The default is the tail of the source.
          schema: {$ref: '#/components/schemas/Offset'}
        - name: Stream-Fork-Sub-Offset
          in: header
          description: The JSON messages or the bytes after Stream-Fork-Offset that the fork also inherits.
          schema: {type: integer, format: int64, minimum: 0}
        - {$ref: '#/components/parameters/Content-Encoding'}
        - {$ref: '#/components/parameters/Stream-Closed'}
        - {$ref: '#/components/parameters/Stream-Checkpoint'}
        - {$ref: '#/components/parameters/Stream-Labels'}
        - {$ref: '#/components/parameters/Stream-Close-Reason'}
        - {$ref: '#/components/parameters/Stream-Close-Cause'}
        - {$ref: '#/components/parameters/Stream-Close-Will'}
        - {$ref: '#/components/parameters/Stream-Lease'}
        - {$ref: '#/components/parameters/Stream-Will'}
        - {$ref: '#/components/parameters/Stream-Rules'}
        - {$ref: '#/components/parameters/If-Match'}
        - {$ref: '#/components/parameters/Stream-Expected-Offset'}
        - {$ref: '#/components/parameters/Stream-Incarnation'}
        - {$ref: '#/components/parameters/If-None-Match'}
      requestBody:
        content:
          application/json: {schema: {description: 'One message, or an array of messages.'}}
          text/plain: {schema: {type: string}}
          application/octet-stream: {schema: {type: string, format: binary}}
          '*/*': {schema: {type: string, format: binary}}
      responses:
        '200':
          description: The stream exists with the same configuration.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Lease: {$ref: '#/components/headers/Stream-Lease'}
            Stream-Incarnation: {$ref: '#/components/headers/Stream-Incarnation'}
        '201':
          description: The stream is created.
          headers:
            Location: {$ref: '#/components/headers/Location'}
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Lease: {$ref: '#/components/headers/Stream-Lease'}
            Stream-Incarnation: {$ref: '#/components/headers/Stream-Incarnation'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: The source of the fork does not exist.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '409':
          description: The stream exists with another configuration, forks still use a deleted stream with this name,
            the fork is not possible, or Stream-Expected-Offset is false.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '410': {$ref: '#/components/responses/Gone'}
        '412': {$ref: '#/components/responses/ConditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: appendToStream
      tags: [streams]
      summary: Append to a stream, or close it
      description: 'Content-Type must be the type of the stream. The body can be empty with Stream-Closed or Stream-Lease.
        After 503 OUTCOME_UNKNOWN or a lost response, the append may be stored: retry it only with a message ID, the
        three producer headers or a condition. Needs the scope `append`, or `append-only` unless it closes the
        stream or changes its lease.'
      parameters:
        - name: Producer-Id
          in: header
          description: The name of the writer. Needs Producer-Epoch and Producer-Seq. A name that begins with temp~ is reserved for temporary producers.
          schema: {type: string}
        - name: Producer-Epoch
          in: header
          description: A higher epoch fences all lower ones.
          schema: {type: integer, format: int64, minimum: 0}
        - name: Producer-Seq
          in: header
          description: The number of the append, from 0 in each epoch.
          schema: {type: integer, format: int64, minimum: 0}
        - name: Stream-Seq
          in: header
          description: Must be greater than in the previous append, compared as text.
          schema: {type: string}
        - name: Stream-Message-Id
          in: header
          description: Deduplicates the append. It has 1 to 1,024 bytes after percent-decoding, and excludes producer headers.
          schema: {type: string}
        - name: Stream-Message-Ids
          in: header
          description: Up to 256 message IDs, each with its number of JSON messages or else of bytes, as in `a=1,b=2`.
          schema: {type: string}
        - name: Stream-Ticket
          in: header
          description: Requests tickets for POST /v1/appends. That for one stream needs a body, and Producer-Id or a message ID.
          schema: {type: string, enum: [new]}
        - name: Stream-Create
          in: header
          description: Creates a missing stream, optionally with a TTL in seconds. Needs the scope `create`. After 404, send a PUT.
          schema: {type: string, pattern: '^(true|ttl=[0-9]+)$'}
        - name: Stream-Timing
          in: header
          description: Requests Server-Timing.
          schema: {type: boolean}
        - {$ref: '#/components/parameters/Content-Encoding'}
        - {$ref: '#/components/parameters/Stream-Closed'}
        - {$ref: '#/components/parameters/Stream-Checkpoint'}
        - {$ref: '#/components/parameters/Stream-Labels'}
        - {$ref: '#/components/parameters/Stream-Close-Reason'}
        - {$ref: '#/components/parameters/Stream-Close-Cause'}
        - {$ref: '#/components/parameters/Stream-Close-Will'}
        - {$ref: '#/components/parameters/Stream-Lease'}
        - {$ref: '#/components/parameters/Stream-Will'}
        - {$ref: '#/components/parameters/Stream-Rules'}
        - {$ref: '#/components/parameters/If-Match'}
        - {$ref: '#/components/parameters/Stream-Expected-Offset'}
        - {$ref: '#/components/parameters/Stream-Incarnation'}
        - {$ref: '#/components/parameters/If-None-Match'}
      requestBody:
        content:
          application/json: {schema: {description: 'One message, or an array of messages.'}}
          text/plain: {schema: {type: string}}
          application/octet-stream: {schema: {type: string, format: binary}}
          '*/*': {schema: {type: string, format: binary}}
      responses:
        '200':
          description: The append of a producer is stored.
          headers:
            Stream-Ticket: {$ref: '#/components/headers/Stream-Ticket'}
            Stream-Direct: {$ref: '#/components/headers/Stream-Direct'}
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Lease: {$ref: '#/components/headers/Stream-Lease'}
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Producer-Seq: {$ref: '#/components/headers/Producer-Seq'}
            Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        '204':
          description: The append is stored, the stream is closed, or the producer has repeated an append.
          headers:
            Stream-Duplicate:
              description: For each message ID, `true` if it was a duplicate and `false` if not, with commas between them.
              schema: {type: string}
            Stream-Ticket: {$ref: '#/components/headers/Stream-Ticket'}
            Stream-Direct: {$ref: '#/components/headers/Stream-Direct'}
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Lease: {$ref: '#/components/headers/Stream-Lease'}
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Producer-Seq: {$ref: '#/components/headers/Producer-Seq'}
            Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403':
          description: The request is not permitted, or a producer with a higher epoch has taken over (PRODUCER_FENCED).
          headers:
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Server-Timing: {$ref: '#/components/headers/Server-Timing'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: STREAM_CLOSED, CONTENT_TYPE_MISMATCH, SEQUENCE_CONFLICT, PRODUCER_GAP, or TAIL_MOVED for Stream-Expected-Offset.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Producer-Expected-Seq: {$ref: '#/components/headers/Producer-Expected-Seq'}
            Producer-Received-Seq: {$ref: '#/components/headers/Producer-Received-Seq'}
            Server-Timing: {$ref: '#/components/headers/Server-Timing'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '410': {$ref: '#/components/responses/Gone'}
        '412': {$ref: '#/components/responses/ConditionFailed'}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: readStream
      tags: [streams]
      summary: Read or follow a stream
      description: Repeat the request with Stream-Next-Offset until the response has Stream-Up-To-Date. Needs the
        scope `read`.
      parameters:
        - name: offset
          in: query
          description: 'An offset, `-1` for the start (the default), `now`, or a position: `tail:N`, `index:N`, `key:KEY`,
            `time:TIME` or `checkpoint:NAME`. A live read needs it.'
          schema: {type: string}
        - name: live
          in: query
          description: Waits for new data once, or sends it as server-sent events.
          schema: {type: string, enum: [long-poll, sse]}
        - name: cursor
          in: query
          description: Stream-Cursor of the previous response.
          schema: {type: string}
        - {$ref: '#/components/parameters/ticket'}
        - name: before
          in: query
          description: Reads the page before an offset, `now` or a position. Excludes `offset` and `live`.
          schema: {type: string}
        - name: limit
          in: query
          description: The number of messages of a page; 100 by default, and at most 1,000 with `view`.
          schema: {type: integer, format: int64, minimum: 1}
        - name: view
          in: query
          description: Describes the appends of the page, without their data.
          schema: {type: string, enum: [appends]}
        - name: indexes
          in: query
          description: Limits a catch-up read of a JSON stream to the messages of a fetched batch, as `INDEX-NEXT_INDEX`.
          schema: {type: string}
        - name: Last-Event-ID
          in: header
          description: Overrides `offset` with `live=sse`.
          schema: {$ref: '#/components/schemas/Offset'}
        - {$ref: '#/components/parameters/If-None-Match'}
        - {$ref: '#/components/parameters/Stream-Read-Consistency'}
        - {$ref: '#/components/parameters/Stream-Rules'}
        - {$ref: '#/components/parameters/If-Match'}
        - {$ref: '#/components/parameters/Stream-Expected-Offset'}
        - {$ref: '#/components/parameters/Stream-Incarnation'}
      responses:
        '200':
          description: One chunk, with the content type of the stream, or events.
          headers:
            Stream-Ticket: {$ref: '#/components/headers/Stream-Ticket'}
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Index: {$ref: '#/components/headers/Stream-Index'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Up-To-Date: {$ref: '#/components/headers/Stream-Up-To-Date'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Close-Reason: {$ref: '#/components/headers/Stream-Close-Reason'}
            Stream-Close-Cause: {$ref: '#/components/headers/Stream-Close-Cause'}
            Stream-Close-Will: {$ref: '#/components/headers/Stream-Close-Will'}
            Stream-Labels: {$ref: '#/components/headers/Stream-Labels'}
            Stream-Cursor: {$ref: '#/components/headers/Stream-Cursor'}
            Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Stream-Start-Offset: {$ref: '#/components/headers/Stream-Start-Offset'}
            Stream-SSE-Data-Encoding: {$ref: '#/components/headers/Stream-SSE-Data-Encoding'}
            ETag: {$ref: '#/components/headers/ETag'}
            Content-Encoding: {$ref: '#/components/headers/Content-Encoding'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Vary: {$ref: '#/components/headers/Vary'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
            X-Accel-Buffering: {$ref: '#/components/headers/X-Accel-Buffering'}
            Retry-After: {$ref: '#/components/headers/Retry-After'}
          content:
            application/json:
              # Not a union of two arrays, for which OpenAPI Generator writes Java that does not compile.
              schema: {description: 'The messages, or Append objects with `view=appends`.', type: array, items: {}}
              x-view-appends: {type: array, items: {$ref: '#/components/schemas/Append'}}
            text/plain: {schema: {type: string}}
            application/octet-stream: {schema: {type: string, format: binary}}
            text/event-stream:
              schema: {type: string}
              x-events:
                data: {type: string}
                control: {$ref: '#/components/schemas/ControlEvent'}
            '*/*': {schema: {type: string, format: binary}}
        '204':
          description: A long-poll has found no data, or Last-Event-ID is the end of a closed stream.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Index: {$ref: '#/components/headers/Stream-Index'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Up-To-Date: {$ref: '#/components/headers/Stream-Up-To-Date'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Close-Reason: {$ref: '#/components/headers/Stream-Close-Reason'}
            Stream-Close-Cause: {$ref: '#/components/headers/Stream-Close-Cause'}
            Stream-Close-Will: {$ref: '#/components/headers/Stream-Close-Will'}
            Stream-Cursor: {$ref: '#/components/headers/Stream-Cursor'}
            Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
        '304':
          description: The chunk matches If-None-Match.
          headers:
            Stream-Ticket: {$ref: '#/components/headers/Stream-Ticket'}
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Index: {$ref: '#/components/headers/Stream-Index'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Up-To-Date: {$ref: '#/components/headers/Stream-Up-To-Date'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Close-Reason: {$ref: '#/components/headers/Stream-Close-Reason'}
            Stream-Close-Cause: {$ref: '#/components/headers/Stream-Close-Cause'}
            Stream-Close-Will: {$ref: '#/components/headers/Stream-Close-Will'}
            Stream-Cursor: {$ref: '#/components/headers/Stream-Cursor'}
            Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            ETag: {$ref: '#/components/headers/ETag'}
            Stream-Start-Offset: {$ref: '#/components/headers/Stream-Start-Offset'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Vary: {$ref: '#/components/headers/Vary'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
        '307':
          description: Location has the same request with the offset of the position. Only a node without authentication redirects, and only a request without Authorization and Origin.
          headers:
            Location: {$ref: '#/components/headers/Location'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/UnexpectedOffset'}
        '410': {$ref: '#/components/responses/Gone'}
        '412': {$ref: '#/components/responses/ConditionFailed'}
        default: {$ref: '#/components/responses/Error'}
    head:
      operationId: headStream
      tags: [streams]
      summary: Get the configuration and the end of a stream
      description: Renews no TTL. Errors have no body. Needs the scope `read`.
      parameters:
        - {$ref: '#/components/parameters/If-None-Match'}
        - {$ref: '#/components/parameters/Stream-Read-Consistency'}
        - {$ref: '#/components/parameters/If-Match'}
        - {$ref: '#/components/parameters/Stream-Expected-Offset'}
        - {$ref: '#/components/parameters/Stream-Incarnation'}
      responses:
        '200':
          description: Content-Type is the type of the stream.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Close-Reason: {$ref: '#/components/headers/Stream-Close-Reason'}
            Stream-Close-Cause: {$ref: '#/components/headers/Stream-Close-Cause'}
            Stream-Close-Will: {$ref: '#/components/headers/Stream-Close-Will'}
            Stream-Labels: {$ref: '#/components/headers/Stream-Labels'}
            Stream-TTL: {$ref: '#/components/headers/Stream-TTL'}
            Stream-Expires-At: {$ref: '#/components/headers/Stream-Expires-At'}
            Stream-TTL-After-Close: {$ref: '#/components/headers/Stream-TTL-After-Close'}
            Stream-Retention-Bytes: {$ref: '#/components/headers/Stream-Retention-Bytes'}
            Stream-Retention-Age: {$ref: '#/components/headers/Stream-Retention-Age'}
            Stream-Compact: {$ref: '#/components/headers/Stream-Compact'}
            Stream-Lease: {$ref: '#/components/headers/Stream-Lease'}
            Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
            Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            ETag: {$ref: '#/components/headers/ETag'}
            Stream-Incarnation: {$ref: '#/components/headers/Stream-Incarnation'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
        '304':
          description: The stream matches If-None-Match.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Next-Index: {$ref: '#/components/headers/Stream-Next-Index'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Close-Reason: {$ref: '#/components/headers/Stream-Close-Reason'}
            Stream-Close-Cause: {$ref: '#/components/headers/Stream-Close-Cause'}
            Stream-Close-Will: {$ref: '#/components/headers/Stream-Close-Will'}
            Stream-Labels: {$ref: '#/components/headers/Stream-Labels'}
            Stream-TTL: {$ref: '#/components/headers/Stream-TTL'}
            Stream-Expires-At: {$ref: '#/components/headers/Stream-Expires-At'}
            Stream-TTL-After-Close: {$ref: '#/components/headers/Stream-TTL-After-Close'}
            Stream-Retention-Bytes: {$ref: '#/components/headers/Stream-Retention-Bytes'}
            Stream-Retention-Age: {$ref: '#/components/headers/Stream-Retention-Age'}
            Stream-Compact: {$ref: '#/components/headers/Stream-Compact'}
            Stream-Lease: {$ref: '#/components/headers/Stream-Lease'}
            Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
            Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            ETag: {$ref: '#/components/headers/ETag'}
            Stream-Incarnation: {$ref: '#/components/headers/Stream-Incarnation'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/UnexpectedOffset'}
        '410': {$ref: '#/components/responses/Gone'}
        '412': {$ref: '#/components/responses/ConditionFailed'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: updateStream
      tags: [streams]
      summary: Change the labels, the lifetime or the retention, trim, or remove deleted data from forks
      description: A request makes one of the four changes. The value `none` removes a limit. Labels need the scope
        `append`. The others need `delete`, and for a lifetime or a retention also `create`.
      parameters:
        - {$ref: '#/components/parameters/Stream-Labels'}
        - name: Stream-TTL
          in: header
          description: The new lifetime in seconds.
          schema: {type: string, pattern: '^([0-9]+|none)$'}
        - name: Stream-Expires-At
          in: header
          description: The new expiry time (RFC 3339).
          schema: {type: string}
        - name: Stream-TTL-After-Close
          in: header
          description: The new TTL in seconds after the close.
          schema: {type: string, pattern: '^([0-9]+|none)$'}
        - name: Stream-Retention-Bytes
          in: header
          description: The new retention in bytes.
          schema: {type: string, pattern: '^([0-9]+|none)$'}
        - name: Stream-Retention-Age
          in: header
          description: The new retention in seconds.
          schema: {type: string, pattern: '^([0-9]+|none)$'}
        - name: Stream-Earliest-Offset
          in: header
          description: Where the remaining data begins, as an offset, `index:N` or `through:KEY`.
          schema: {type: string}
        - name: Stream-Delete-If-Empty
          in: header
          description: Deletes the stream if Stream-Earliest-Offset is its end.
          schema: {type: boolean, const: true}
        - name: Stream-Erase
          in: header
          description: Removes the data of a deleted stream that forks still use.
          schema: {type: boolean, const: true}
        - {$ref: '#/components/parameters/If-Match'}
        - {$ref: '#/components/parameters/Stream-Expected-Offset'}
        - {$ref: '#/components/parameters/Stream-Incarnation'}
        - {$ref: '#/components/parameters/If-None-Match'}
      responses:
        '204':
          description: The change is made.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: Stream-Erase needs a deleted stream (NOT_DELETED), or Stream-Expected-Offset is false.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '410': {$ref: '#/components/responses/Gone'}
        '412': {$ref: '#/components/responses/ConditionFailed'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteStream
      tags: [streams]
      summary: Delete a stream
      description: Needs the scope `delete`.
      parameters:
        - {$ref: '#/components/parameters/If-Match'}
        - {$ref: '#/components/parameters/Stream-Expected-Offset'}
        - {$ref: '#/components/parameters/Stream-Incarnation'}
        - {$ref: '#/components/parameters/If-None-Match'}
      responses:
        '204':
          description: The stream is deleted.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409': {$ref: '#/components/responses/UnexpectedOffset'}
        '410': {$ref: '#/components/responses/Gone'}
        '412': {$ref: '#/components/responses/ConditionFailed'}
        default: {$ref: '#/components/responses/Error'}
    options:
      operationId: getExtensions
      tags: [streams]
      summary: Get the extensions of the server
      security: []
      responses:
        '204':
          description: The stream need not exist.
          headers:
            Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
            Allow: {$ref: '#/components/headers/Allow'}
        default: {$ref: '#/components/responses/Error'}

  /v1/appends:
    post:
      operationId: appendToStreams
      tags: [streams]
      summary: Append to many streams
      description: Each part is an append with its own checks and result. The request is no transaction. Send a part that
        has failed again as a single append. Needs the scope `append` or `append-only`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: array, minItems: 1, maxItems: 256, items: {$ref: '#/components/schemas/AppendPart'}}
      responses:
        '200':
          description: The results, in the order of the parts.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json:
              schema:
                type: object
                required: [results]
                properties:
                  results: {type: array, items: {$ref: '#/components/schemas/AppendResult'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}

  /v1/reads:
    post:
      operationId: followStreams
      tags: [streams]
      summary: Follow many streams and folders
      description: Each part is a live read with its own checks and end. The event `part` selects the part of the following
        events, which are those of the single read. Needs the scope `read`.
      parameters:
        - {$ref: '#/components/parameters/Stream-Read-Consistency'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {type: array, minItems: 1, maxItems: 1000, items: {$ref: '#/components/schemas/ReadPart'}}
      responses:
        '200':
          description: The events of all parts.
          headers:
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
            X-Accel-Buffering: {$ref: '#/components/headers/X-Accel-Buffering'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/event-stream:
              schema: {type: string}
              x-events:
                part: {$ref: '#/components/schemas/PartEvent'}
                end: {$ref: '#/components/schemas/EndEvent'}
                data: {type: string}
                control: {$ref: '#/components/schemas/ControlEvent'}
                listing: {$ref: '#/components/schemas/StreamPage'}
                stream: {$ref: '#/components/schemas/Stream'}
                deleted: {$ref: '#/components/schemas/NamedEntry'}
                folder: {$ref: '#/components/schemas/NamedEntry'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}

  /v1/streams:
    get:
      operationId: listStreams
      tags: [folders]
      summary: List, follow or measure streams
      description: 'The result has only streams that the client can read. Continue until there is no `next`: a page
        can be empty before the end.'
      parameters:
        - name: prefix
          in: query
          description: The start of the names.
          schema: {type: string}
        - {$ref: '#/components/parameters/after'}
        - name: limit
          in: query
          description: 'The number of entries: up to 1,000, with the default 100, or 1,000 for `usage`. With `live`,
            the maximum and the default are 10,000.'
          schema: {type: integer, format: int64, minimum: 1, maximum: 10000}
        - name: delimiter
          in: query
          description: Lists the names with a slash after the prefix as folders.
          schema: {type: string, enum: [/]}
        - name: forked_from
          in: query
          description: Lists only the forks of this stream.
          schema: {type: string}
        - name: label
          in: query
          description: Lists only the streams with this label, given as `KEY=VALUE` or `KEY`. Repeat it to require up to 16
            labels. Excludes `name`, `usage` and `erase_id`.
          schema: {type: array, maxItems: 16, items: {type: string}}
        - name: without_label
          in: query
          description: Omits the streams that have a label with this key. Excludes `name`, `usage` and `erase_id`.
          schema: {type: string}
        - name: closed_or_label
          in: query
          description: Lists only the closed streams, and the open ones that have a label with this key. Excludes `name`,
            `usage` and `erase_id`.
          schema: {type: string}
        - name: actions
          in: query
          description: Adds `actions` to each stream.
          schema: {type: boolean, const: true}
        - name: name
          in: query
          description: Returns the StreamDetails of one stream. Excludes `prefix`.
          schema: {type: string}
        - name: usage
          in: query
          description: Returns a UsagePage. Excludes `name`, `erase_id`, `delimiter` and `forked_from`.
          schema: {type: boolean, const: true}
        - name: blocks
          in: query
          description: Returns a BlockPage. Allows only `limit` and `after`. Needs `admin`, or the right to lift all blocks.
          schema: {type: boolean, const: true}
        - {$ref: '#/components/parameters/ticket'}
        - name: erase_id
          in: query
          description: Returns the EraseStatus of an ID, or of `last`. Needs the scope `delete`.
          schema: {type: string}
        - name: live
          in: query
          description: Sends the listing and its changes as events. Excludes `after`, `name`, `usage`, `erase_id`
            and `forked_from`.
          schema: {type: string, enum: [sse]}
        - {$ref: '#/components/parameters/Stream-Read-Consistency'}
      responses:
        '200':
          description: A StreamPage by default. `name`, `usage`, `blocks`, `erase_id` and `live` select the other forms.
          headers:
            Stream-Ticket: {$ref: '#/components/headers/Stream-Ticket'}
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
            X-Accel-Buffering: {$ref: '#/components/headers/X-Accel-Buffering'}
            Retry-After: {$ref: '#/components/headers/Retry-After'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: '#/components/schemas/StreamPage'}
                  - {$ref: '#/components/schemas/StreamDetails'}
                  - {$ref: '#/components/schemas/UsagePage'}
                  - {$ref: '#/components/schemas/BlockPage'}
                  - {$ref: '#/components/schemas/EraseStatus'}
            text/event-stream:
              schema: {type: string}
              x-events:
                listing: {$ref: '#/components/schemas/StreamPage'}
                stream: {$ref: '#/components/schemas/Stream'}
                deleted: {$ref: '#/components/schemas/NamedEntry'}
                folder: {$ref: '#/components/schemas/NamedEntry'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: '`name` or `erase_id` does not exist.'
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteFolder
      tags: [folders]
      summary: Delete the streams of a folder
      description: Repeat the request with `after` until there is no `next`. Needs the scope `delete` for the whole
        folder.
      parameters:
        - name: prefix
          in: query
          description: The folder, with a final slash. Required unless the request has `unblock`.
          schema: {type: string}
        - name: block
          in: query
          description: Refuses new streams in the folder for this number of seconds, with the reason FOLDER_BLOCKED.
          schema: {type: integer, format: int64, minimum: 1, maximum: 604800}
        - name: unblock
          in: query
          description: Lifts the block of this folder, and deletes nothing. It cannot be combined with other parameters.
          schema: {type: string}
        - name: erase
          in: query
          description: Also removes the data that forks use, and the bytes on the disks and in the tier.
          schema: {type: boolean, const: true}
        - name: dry_run
          in: query
          description: Changes nothing.
          schema: {type: boolean, const: true}
        - name: limit
          in: query
          description: The number of streams; 1,000 by default.
          schema: {type: integer, format: int64, minimum: 1, maximum: 1000}
        - {$ref: '#/components/parameters/after'}
      responses:
        '200':
          description: One page of the deletion.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/DeletionPage'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions:
    get:
      operationId: listSubscriptions
      tags: [subscriptions]
      summary: List the subscriptions
      description: Needs the scope `admin`, unless it has `delivering`.
      parameters:
        - name: delivering
          in: query
          description: Returns only `ids`, `hidden`, `behind` and `updating`, for the subscriptions that would deliver this stream. Needs `create` for it.
          schema: {type: string}
        - {$ref: '#/components/parameters/after'}
        - {$ref: '#/components/parameters/Stream-Read-Consistency'}
      responses:
        '200':
          description: Up to 1,000 subscriptions.
          headers:
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/SubscriptionPage'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    put:
      operationId: createSubscription
      tags: [subscriptions]
      summary: Create a subscription
      description: Needs the scope `subscribe` for its streams, and `append` for the wake stream.
      parameters:
        - {$ref: '#/components/parameters/max_streams'}
        - {$ref: '#/components/parameters/async'}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/SubscriptionConfig'}}
      responses:
        '200':
          description: The subscription exists with the same configuration.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Subscription'}}
        '201':
          description: The subscription is created.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Subscription'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: The subscription exists with another configuration.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getSubscription
      tags: [subscriptions]
      summary: Get a subscription
      parameters:
        - {$ref: '#/components/parameters/Stream-Read-Consistency'}
        - {name: view, in: query, description: Adds each stream's position and lag in messages., schema: {type: string, enum: [lag]}}
        - {$ref: '#/components/parameters/max_streams'}
        - {name: prefix, in: query, description: 'Limits `streams`, `stuck` and `deferred` to a folder.', schema: {type: string}}
      responses:
        '200':
          description: The subscription.
          headers:
            Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Subscription'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteSubscription
      tags: [subscriptions]
      summary: Delete a subscription
      responses:
        '204':
          description: The subscription does not exist any more.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/streams:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: addSubscriptionStreams
      tags: [subscriptions]
      summary: Add streams to a subscription
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/AddedStreams'}}
      responses:
        '204':
          description: The streams are linked.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/streams/{stream}:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    delete:
      operationId: removeSubscriptionStream
      tags: [subscriptions]
      summary: Remove a stream from a subscription
      parameters:
        - name: stream
          in: path
          required: true
          description: The name of the stream. Here, `%2F` is a slash.
          schema: {type: string}
      responses:
        '204':
          description: The explicit link is removed.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/fetch:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: fetchMessages
      tags: [subscriptions]
      summary: Acknowledge messages, renew leases and fetch more messages
      description: >-
        Needs the scope `subscribe` for the pattern, or the token of a webhook's wake in the body.
        It is safe to retry at any node. See docs/http-api.md.
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/FetchRequest'}}
      responses:
        '200':
          description: The acknowledgements are stored. The list of batches can be empty.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/FetchResult'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The worker has already sent a higher `seq` (FENCED).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/claim:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: claimWake
      tags: [subscriptions]
      summary: Claim the work of a pull-wake subscription
      description: Needs the scope `subscribe` for the pattern.
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/ClaimRequest'}}
      responses:
        '200':
          description: The worker has the lease.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Claim'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: ALREADY_CLAIMED or NO_PENDING_WORK.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        '413': {$ref: '#/components/responses/TooLarge'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/ack:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: acknowledgeClaim
      tags: [subscriptions]
      summary: Acknowledge data of a claim
      security:
        - {wakeToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/AckRequest'}}
      responses:
        '200':
          description: The cursors have moved.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/AckResult'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The wake is over (FENCED), or an offset is invalid (INVALID_OFFSET).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/release:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: releaseClaim
      tags: [subscriptions]
      summary: Return a claim
      security:
        - {wakeToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/AckRequest'}}
      responses:
        '204':
          description: Another worker can claim the work.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The wake is over (FENCED).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/callback:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: acknowledgeWebhook
      tags: [subscriptions]
      summary: Acknowledge data of a webhook
      security:
        - {wakeToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/AckRequest'}}
      responses:
        '200':
          description: The cursors have moved.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/AckResult'}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The wake is over (FENCED), or an offset is invalid (INVALID_OFFSET).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/wake:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: wakeSubscription
      tags: [subscriptions]
      summary: Repeat a waiting wake now
      description: Needs the scope `admin`.
      responses:
        '204':
          description: A new wake starts.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: No wake waits for a retry or a claim (NO_PENDING_WORK).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/rewind:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: rewindSubscription
      tags: [subscriptions]
      summary: Move the cursor of a stream back, or all cursors
      description: Needs the scope `subscribe` for its streams.
      parameters:
        - {$ref: '#/components/parameters/async'}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/Rewind'}}
      responses:
        '204':
          description: The cursor has moved.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The stream is not linked, or the cursor cannot move to the offset (INVALID_OFFSET).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}
  /v1/stream/__ds/subscriptions/{id}/skip:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: skipInSubscription
      tags: [subscriptions]
      summary: Move the cursor of a stream forward
      description: Needs the scope `subscribe` for its streams.
      parameters:
        - {$ref: '#/components/parameters/async'}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/Skip'}}
      responses:
        '200':
          description: The cursor has moved.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/SkipResult'}}
        '204':
          description: The cursors of the folder have moved.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The stream is not linked, or the cursor cannot move to the offset (INVALID_OFFSET).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}
  /v1/stream/__ds/subscriptions/{id}/webhook:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: setWebhook
      tags: [subscriptions]
      summary: Change the URL of a webhook
      description: Needs the scope `admin`.
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/WebhookTarget'}}
      responses:
        '204':
          description: The next deliveries go to the new URL.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/pause:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: pauseSubscription
      tags: [subscriptions]
      summary: Pause a subscription
      description: Needs the scope `subscribe` for its streams.
      responses:
        '204':
          description: Workers get no new work.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/resume:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: resumeSubscription
      tags: [subscriptions]
      summary: Resume a paused subscription
      description: Needs the scope `subscribe` for its streams.
      responses:
        '204':
          description: Workers get work again.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/subscriptions/{id}/lease:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: setSubscriptionLease
      tags: [subscriptions]
      summary: Change the lease period
      description: Needs the scope `subscribe` for its streams.
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/LeasePeriod'}}
      responses:
        '204':
          description: Workers use the new period from their next renewal.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        default: {$ref: '#/components/responses/Error'}
  /v1/stream/__ds/subscriptions/{id}/patterns:
    parameters:
      - {$ref: '#/components/parameters/subscription'}
    post:
      operationId: setSubscriptionPatterns
      tags: [subscriptions]
      summary: Replace the patterns and exclusions
      description: Needs the scope `subscribe` for its streams, and for the new patterns.
      parameters:
        - {$ref: '#/components/parameters/async'}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/PatternChange'}}
      responses:
        '204':
          description: Streams that still match keep their cursors.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404': {$ref: '#/components/responses/NotFound'}
        '409':
          description: The change would drop cursors, and `drop_cursors` is not set (CONFIRMATION_REQUIRED).
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/jwks.json:
    get:
      operationId: getSigningKeys
      tags: [subscriptions]
      summary: Get the public keys that verify webhooks
      security: []
      responses:
        '200':
          description: The keys.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/jwk-set+json: {schema: {$ref: '#/components/schemas/KeySet'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/stream/__ds/access:
    get:
      operationId: getAccess
      tags: [server]
      summary: Get the permissions of the credential
      responses:
        '200':
          description: The permissions.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Access'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/openapi.json:
    get:
      operationId: getOpenAPI
      tags: [server]
      summary: Get this description
      security: []
      responses:
        '200':
          description: The description with the URL and the base path of the node.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {type: object}}
        default: {$ref: '#/components/responses/Error'}

  /ui/session:
    get:
      operationId: getConsoleSession
      tags: [server]
      summary: Get the session of the web console
      description: Web pages of other origins cannot use it.
      security:
        - {bearer: []}
        - {}
      responses:
        '200':
          description: Without a valid credential, the response has `error` in place of `caller`.
          headers:
            Content-Security-Policy: {$ref: '#/components/headers/Content-Security-Policy'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Session'}}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /livez:
    get:
      operationId: checkLive
      tags: [monitoring]
      summary: Check that the process responds
      security: []
      responses:
        '200':
          description: The text `ok`.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /startupz:
    get:
      operationId: checkStarted
      tags: [monitoring]
      summary: Check that the node has started
      security: []
      responses:
        '200':
          description: The text `ok`.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /readyz:
    get:
      operationId: checkReady
      tags: [monitoring]
      summary: Check that clients can use the node
      security: []
      parameters:
        - {$ref: '#/components/parameters/verbose'}
      responses:
        '200':
          description: The text `ok`, after the checks if they were requested.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
        '503':
          description: The first failed check, or with `verbose`, all checks as text.
          headers:
            Retry-After: {$ref: '#/components/headers/Retry-After'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
            text/plain: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /healthz:
    get:
      operationId: checkHealth
      tags: [monitoring]
      summary: Check the process or the cluster
      security: []
      parameters:
        - name: cluster
          in: query
          description: Checks whether another node can be stopped without harm.
          schema: {type: boolean, const: true}
        - {$ref: '#/components/parameters/verbose'}
      responses:
        '200':
          description: The text `ok`, after the checks if they were requested.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
        '503':
          description: The first failed check, or with `verbose`, all checks as text.
          headers:
            Retry-After: {$ref: '#/components/headers/Retry-After'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
            text/plain: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /metrics:
    get:
      operationId: getMetrics
      tags: [monitoring]
      summary: Get the metrics
      security: []
      responses:
        '200':
          description: The metrics in the format of Prometheus.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
        default: {$ref: '#/components/responses/Error'}

  /debug/pprof/{profile}:
    get:
      operationId: getProfile
      tags: [monitoring]
      summary: Get a profile of the Go runtime
      description: Only the port of `server.admin_address` serves profiles. They are those of the Go package net/http/pprof.
      security:
        - {adminToken: []}
      parameters:
        - name: profile
          in: path
          required: true
          description: Such as heap, goroutine, profile or trace.
          schema: {type: string}
        - name: seconds
          in: query
          description: The duration.
          schema: {type: integer, format: int64, minimum: 1}
        - name: debug
          in: query
          description: Above 0, the profile is text.
          schema: {type: integer, format: int64, minimum: 0}
      responses:
        '200':
          description: The profile.
          headers:
            Content-Disposition: {description: The name for the file., schema: {type: string}}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
            text/plain: {schema: {type: string}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '404':
          description: The profile does not exist, or this is not the admin port.
          headers:
            X-Go-Pprof: {description: Marks an error for `go tool pprof`., schema: {type: string}}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/status:
    get:
      operationId: getClusterStatus
      tags: [cluster]
      summary: Get the status of the cluster
      security:
        - {adminToken: []}
        - {}
      responses:
        '200':
          description: The status as this node sees it.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/ClusterStatus'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/members:
    get:
      operationId: listMembers
      tags: [cluster]
      summary: List the members
      security:
        - {adminToken: []}
        - {}
      responses:
        '200':
          description: The members.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {type: array, items: {$ref: '#/components/schemas/Member'}}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/members/{node}:
    parameters:
      - {$ref: '#/components/parameters/node'}
    delete:
      operationId: removeMember
      tags: [cluster]
      summary: Remove a member
      security:
        - {adminToken: []}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Refused'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/members/{node}/status:
    parameters:
      - {$ref: '#/components/parameters/node'}
    get:
      operationId: getMemberStatus
      tags: [cluster]
      summary: Get the status from a member
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The status as the member sees it.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/ClusterStatus'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/members/{node}/config:
    parameters:
      - {$ref: '#/components/parameters/node'}
    get:
      operationId: getMemberConfig
      tags: [cluster]
      summary: Get the settings of a member
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The settings.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/NodeConfig'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/members/{node}/metrics:
    parameters:
      - {$ref: '#/components/parameters/node'}
    get:
      operationId: getMemberMetrics
      tags: [cluster]
      summary: Get the metrics of a member
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The metrics in the format of Prometheus.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            text/plain: {schema: {type: string}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/members/{node}/log:
    parameters:
      - {$ref: '#/components/parameters/node'}
    get:
      operationId: getMemberLog
      tags: [cluster]
      summary: Get the last lines of the log of a member
      security:
        - {adminToken: []}
      responses:
        '200':
          description: One JSON object for each line.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/x-ndjson: {schema: {type: string}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/overview:
    get:
      operationId: getOverview
      tags: [cluster]
      summary: Get the totals and the history of all members
      security:
        - {adminToken: []}
        - {}
      responses:
        '200':
          description: The overview.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Overview'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/top:
    get:
      operationId: getTop
      tags: [cluster]
      summary: Get the busiest and the most refused clients, streams and folders
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The top lists of all members.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Top'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/doctor:
    get:
      operationId: runDoctor
      tags: [cluster]
      summary: Check the cluster
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The findings.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/DoctorReport'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/config:
    get:
      operationId: getConfig
      tags: [cluster]
      summary: Get the settings of this node
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The settings.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/NodeConfig'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/log:
    get:
      operationId: getLog
      tags: [cluster]
      summary: Get the last lines of the log of this node
      security:
        - {adminToken: []}
      parameters:
        - name: lines
          in: query
          description: The number of lines; 2,000 by default.
          schema: {type: integer, format: int64, minimum: 1, maximum: 2000}
      responses:
        '200':
          description: One JSON object for each line.
          headers:
            Log-Lines-Before: {$ref: '#/components/headers/Log-Lines-Before'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/x-ndjson: {schema: {type: string}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/checksum:
    get:
      operationId: getChecksum
      tags: [cluster]
      summary: Get the checksum of the database
      description: The node reads its whole database.
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The checksum.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/Checksum'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/join:
    post:
      operationId: joinCluster
      tags: [cluster]
      summary: Let this node join a cluster
      security:
        - {adminToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/JoinRequest'}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Refused'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/transfer-leader:
    post:
      operationId: transferLeader
      tags: [cluster]
      summary: Move the leadership
      security:
        - {adminToken: []}
      requestBody:
        content:
          application/json: {schema: {$ref: '#/components/schemas/TransferRequest'}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409': {$ref: '#/components/responses/Refused'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/repair-time:
    post:
      operationId: repairTime
      tags: [cluster]
      summary: Set the time of the log back to the clocks of the members
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The size of the step, or 0.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/RepairedTime'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/rotate-webhook-key:
    post:
      operationId: rotateWebhookKey
      tags: [cluster]
      summary: Replace the key that signs webhooks
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The ID of the new key.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/RotatedKey'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/backup:
    post:
      operationId: createBackup
      tags: [storage]
      summary: Read a backup
      description: For an incremental backup, the body is the record list of its base.
      security:
        - {adminToken: []}
      parameters:
        - name: base_cluster
          in: query
          description: The cluster ID of the base.
          schema: {type: string}
        - name: base_index
          in: query
          description: The log index of the base.
          schema: {type: integer, format: int64, minimum: 1}
        - name: local
          in: query
          description: Backs up the replica as it is, also without a leader.
          schema: {type: boolean}
      requestBody:
        content:
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        '200':
          description: The backup, in the format that `mainstem backup` stores.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/octet-stream: {schema: {type: string, format: binary}}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        '409':
          description: BACKUP_RUNNING or BASE_MISMATCH.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/backup/done:
    post:
      operationId: completeBackup
      tags: [storage]
      summary: Record that a backup is stored
      security:
        - {adminToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/CompletedBackup'}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/backup/failed:
    post:
      operationId: failBackup
      tags: [storage]
      summary: Record why a backup could not be stored
      security:
        - {adminToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/FailedBackup'}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/tier:
    get:
      operationId: getTierStatus
      tags: [storage]
      summary: Get the status of the tier
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The status as this node sees it.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/TierStatus'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/tier/change:
    post:
      operationId: changeTier
      tags: [storage]
      summary: Set the mode of the tier, or release a hold
      security:
        - {adminToken: []}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/TierChange'}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '400': {$ref: '#/components/responses/Invalid'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/tier/verify:
    post:
      operationId: verifyTier
      tags: [storage]
      summary: Read and check all objects of the tier
      security:
        - {adminToken: []}
      responses:
        '200':
          description: One TierVerified for each line. The result is complete only if the last line has `done`.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/x-ndjson:
              schema: {type: string}
              x-lines: {$ref: '#/components/schemas/TierVerified'}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

  /v1/cluster/tier/garbage:
    get:
      operationId: getTierGarbage
      tags: [storage]
      summary: List the objects that the leader removes next
      security:
        - {adminToken: []}
      responses:
        '200':
          description: The objects.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json: {schema: {$ref: '#/components/schemas/TierGarbage'}}
        '401': {$ref: '#/components/responses/Unauthorized'}
        '403': {$ref: '#/components/responses/Forbidden'}
        default: {$ref: '#/components/responses/Error'}

webhooks:
  wake:
    post:
      operationId: receiveWake
      # OpenAPI Generator writes one class per tag, and a webhook's class replaces that of the paths.
      tags: [webhooks]
      summary: Receive the wake of a webhook subscription
      security: []
      parameters:
        - name: Webhook-Signature
          in: header
          required: true
          description: '`t=SECONDS,kid=KEY,ed25519=SIGNATURE`, with the signature of `SECONDS.BODY`.'
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json: {schema: {$ref: '#/components/schemas/Wake'}}
      responses:
        2XX:
          description: Without `done`, the receiver calls `callback_url` before the lease expires.
          content:
            application/json: {schema: {$ref: '#/components/schemas/WakeResponse'}}
        default:
          description: The server repeats the wake.
          headers:
            Retry-After: {$ref: '#/components/headers/Retry-After'}

components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      description: An API key, a token for streams, or a JWT. A node without access control needs none. The settings
        can also permit a cookie, a client certificate, or the credentials of an authorisation service.
    queryToken:
      type: apiKey
      in: query
      name: token
      description: A token for clients that cannot set headers, such as an EventSource.
    adminToken:
      type: http
      scheme: bearer
      description: The admin token, or a credential with the scope `admin`. Where it is optional, a node with access
        control still needs it.
    wakeToken:
      type: http
      scheme: bearer
      description: '`token` of a claim, or `callback_token` of a wake.'

  parameters:
    ticket:
      name: ticket
      in: query
      description: Requests Stream-Ticket for POST /v1/reads. SSE and pages backwards have none. A listing has one only if
        its other parameters are `prefix`, `delimiter`, `label` and `limit`.
      schema: {type: string, enum: [new]}
    name:
      name: name
      in: path
      required: true
      x-multi-segment: true
      description: 'The name of the stream, such as `users/42/chat`. Send its slashes unescaped: `a%2Fb` is another
        stream than `a/b`.'
      schema: {type: string}
    async:
      name: async
      in: query
      description: With `true`, the response does not wait until all streams are visited. A GET then shows the `progress`.
      schema: {type: boolean}
    max_streams:
      name: max_streams
      in: query
      description: The most cursors in the response. If the subscription has more, only pending streams are listed.
      schema: {type: integer, minimum: 0, maximum: 10000, default: 10000}
    subscription:
      name: id
      in: path
      required: true
      description: The ID of the subscription.
      schema: {type: string}
    node:
      name: node
      in: path
      required: true
      description: The ID of the member.
      schema: {type: string}
    Stream-Read-Consistency:
      name: Stream-Read-Consistency
      in: header
      description: With `local`, the node responds with its own data, which can be a little behind.
      schema: {type: string, enum: [linearizable, local]}
    Stream-Rules:
      name: Stream-Rules
      in: header
      description: Ignores the rules of the server.
      schema: {type: string, enum: [none]}
    If-None-Match:
      name: If-None-Match
      in: header
      description: For a read, the ETag of an earlier response. For a change, the opposite of If-Match; with `*`, the
        stream must not exist.
      schema: {type: string}
    If-Match:
      name: If-Match
      in: header
      description: The offset at which the stream must end, in quotes, or its ETag. `"-1"` means an empty stream, and `*`
        any stream. A list matches if one of its tags does.
      schema: {type: string}
    Stream-Expected-Offset:
      name: Stream-Expected-Offset
      in: header
      description: The same condition as If-Match with an offset, without quotes.
      schema: {type: string}
    Stream-Incarnation:
      name: Stream-Incarnation
      in: header
      description: The request applies only to the stream that has returned this value, and never creates one.
      schema: {type: string}
    Content-Encoding:
      name: Content-Encoding
      in: header
      description: The node stores the decoded body.
      schema: {type: string, enum: [gzip, identity]}
    Stream-Closed:
      name: Stream-Closed
      in: header
      description: Closes the stream after the body.
      schema: {type: boolean}
    Stream-Checkpoint:
      name: Stream-Checkpoint
      in: header
      description: Names the offset at which the body begins.
      schema: {type: string, pattern: '^[A-Za-z0-9._-]{1,64}$'}
    Stream-Close-Reason:
      name: Stream-Close-Reason
      in: header
      description: >-
        With `Stream-Closed: true`, the reason that readers get. `lease_expired` marks a stream whose writer has failed.
      schema: {type: string, enum: [request, lease_expired], default: request}
    Stream-Close-Cause:
      name: Stream-Close-Cause
      in: header
      description: 'With `Stream-Close-Reason: lease_expired`, the cause that readers get. Only a copy of a stream needs it.'
      schema: {type: string, enum: [failure, expiry, unknown], default: failure}
    Stream-Close-Will:
      name: Stream-Close-Will
      in: header
      description: With the cause `failure` or `expiry`, marks the last message as the will. Only a copy of a stream needs it.
      schema: {type: string, enum: ['true']}
    Stream-Labels:
      name: Stream-Labels
      in: header
      description: Changes labels, in the form of a query such as `title=Caf%C3%A9&state=running`. An empty value removes
        its key, and other keys stay. A stream has up to 1024 bytes of labels, without escapes. Needs the scope `append`
        or `append-only`.
        A PUT of an existing stream and a repeated append change none.
      schema: {type: string, minLength: 2}
    Stream-Lease:
      name: Stream-Lease
      in: header
      description: Closes the stream if the writer sends nothing for this number of seconds. 0 ends the lease.
      schema: {type: integer, format: int64, minimum: 0, maximum: 86400}
    Stream-Will:
      name: Stream-Will
      in: header
      description: The record that the server appends when the lease expires. See docs/guides/leases.md.
      schema: {type: string}
    after:
      name: after
      in: query
      description: '`next` of the previous page.'
      schema: {type: string}
    verbose:
      name: verbose
      in: query
      description: Lists all checks.
      schema: {type: boolean, const: true}

  headers:
    Stream-Next-Offset:
      description: The offset after the response or the append. With SSE, the offset before the first event.
      schema: {$ref: '#/components/schemas/Offset'}
    Stream-Next-Index:
      description: The index of the message at Stream-Next-Offset.
      schema: {type: integer, format: int64}
    Stream-Index:
      description: The index of the first message of the response.
      schema: {type: integer, format: int64}
    Stream-Start-Offset:
      description: The offset at which a page or a read from a position starts. It is the `before` of the next page.
      schema: {$ref: '#/components/schemas/Offset'}
    Stream-Earliest-Offset:
      description: The earliest retained offset, if data was removed.
      schema: {$ref: '#/components/schemas/Offset'}
    Stream-Up-To-Date:
      description: The response reaches the end of the stream.
      schema: {type: boolean, const: true}
    Stream-Closed:
      description: The stream is closed, and the response reaches its end.
      schema: {type: boolean, const: true}
    Stream-Close-Reason:
      description: >-
        Why the stream was closed. `lease_expired` means that its writer has died or failed. Missing if the stream was
        closed below feature level 8.
      schema: {type: string, enum: [request, lease_expired]}
    Stream-Close-Cause:
      description: >-
        Only with the reason `lease_expired`: a request has reported a `failure`, or the lease has reached its `expiry`. It can
        be `unknown` if the stream was closed below feature level 10.
      schema: {type: string, enum: [failure, expiry, unknown]}
    Stream-Close-Will:
      description: Only with the reason `lease_expired`, if the last message is the will of the writer.
      schema: {type: boolean, const: true}
    Stream-Labels:
      description: The labels in the form of a query, if there are any. A GET has them only with `offset=now` and without `live`.
      schema: {type: string}
    Stream-Cursor:
      description: The parameter `cursor` of the next long-poll.
      schema: {type: string}
    Stream-Staleness:
      description: The response can be outdated. Milliseconds since the last contact with a leader, or `unknown`.
      schema: {type: string}
    Stream-SSE-Data-Encoding:
      description: The encoding of the data events of a binary stream.
      schema: {type: string, enum: [base64]}
    Stream-TTL:
      description: The lifetime in seconds.
      schema: {type: integer, format: int64}
    Stream-Expires-At:
      description: The expiry time.
      schema: {type: string, format: date-time}
    Stream-TTL-After-Close:
      description: The lifetime in seconds after the close.
      schema: {type: integer, format: int64}
    Stream-Retention-Bytes:
      description: The number of newest bytes that the stream keeps.
      schema: {type: integer, format: int64}
    Stream-Retention-Age:
      description: The number of seconds for which the stream keeps an append.
      schema: {type: integer, format: int64}
    Stream-Compact:
      description: The stream keeps only the last version of each row.
      schema: {type: string, enum: [state]}
    Stream-Lease:
      description: The duration of the lease in seconds.
      schema: {type: integer, format: int64}
    Stream-Extensions:
      description: The extensions of the protocol that the server supports, with commas.
      schema: {type: string}
    Producer-Epoch:
      description: The current epoch of the producer.
      schema: {type: integer, format: int64}
    Producer-Seq:
      description: The last stored number of the producer.
      schema: {type: integer, format: int64}
    Producer-Expected-Seq:
      description: The number that the next append must have.
      schema: {type: integer, format: int64}
    Producer-Received-Seq:
      description: The number of the rejected append.
      schema: {type: integer, format: int64}
    Stream-Ticket:
      description: Permits a part of POST /v1/appends for 10 seconds, or after a read, a part of POST /v1/reads for a minute.
      schema: {type: string}
    Stream-Direct:
      description: The port of the node, a space, and a ticket for appends to all streams. Use it only if you have dialled this
        port with your own credential, and Connection is `keep-alive, Stream-Direct`.
      schema: {type: string}
    Server-Timing:
      description: The duration of each stage, for Stream-Timing.
      schema: {type: string}
    ETag:
      description: The value for If-None-Match and If-Match.
      schema: {type: string}
    Stream-Incarnation:
      description: Differs for each stream that has had this name, and rises with its first append after a restore or a recovery.
      schema: {type: string}
    Cache-Control:
      description: Whether a cache may keep the response, and for how long.
      schema: {type: string}
    Vary:
      description: The request headers on which the response depends.
      schema: {type: string}
    Content-Security-Policy:
      description: Prevents a browser from running scripts in the response.
      schema: {type: string}
    X-Accel-Buffering:
      description: Makes nginx pass each event on at once.
      schema: {type: string, enum: ['no']}
    Content-Encoding:
      description: The coding that Accept-Encoding has permitted.
      schema: {type: string, enum: [gzip, zstd]}
    Location:
      description: A URL, which can be relative.
      schema: {type: string}
    Retry-After:
      description: The number of seconds to wait.
      schema: {type: integer, format: int64}
    Allow:
      description: The methods of the path.
      schema: {type: string}
    WWW-Authenticate:
      description: The scheme of the credentials.
      schema: {type: string}
    Log-Lines-Before:
      description: The number of older lines that the response does not contain.
      schema: {type: integer, format: int64}

  responses:
    Error:
      description: Any other error. Repeat a request with status 408, 429, 503 or 507 after Retry-After.
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
        Allow: {$ref: '#/components/headers/Allow'}
        Accept-Encoding: {description: 'With 415, the codings that a body can have.', schema: {type: string}}
        Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    Invalid:
      description: The request is invalid. Do not repeat it.
      headers:
        Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    Unauthorized:
      description: The credential is missing, invalid or expired.
      headers:
        WWW-Authenticate: {$ref: '#/components/headers/WWW-Authenticate'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    Forbidden:
      description: The credential, the origin or the host name does not permit the request.
      headers:
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    NotFound:
      description: The stream or the subscription does not exist.
      headers:
        Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    Gone:
      description: The stream was deleted, the offset belongs to another stream, or its data was removed.
      headers:
        Stream-Earliest-Offset: {$ref: '#/components/headers/Stream-Earliest-Offset'}
        Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    UnexpectedOffset:
      description: The stream does not end at Stream-Expected-Offset (TAIL_MOVED).
      headers:
        Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
        Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    ConditionFailed:
      description: A condition is false (TAIL_MOVED, CONDITION_FAILED or STREAM_REPLACED). Nothing was changed.
      headers:
        Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
        Stream-Extensions: {$ref: '#/components/headers/Stream-Extensions'}
        Stream-Staleness: {$ref: '#/components/headers/Stream-Staleness'}
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    TooLarge:
      description: A limit is reached. See docs/limits.md.
      headers:
        Server-Timing: {$ref: '#/components/headers/Server-Timing'}
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    Refused:
      description: The cluster refuses the change (REFUSED).
      headers:
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/problem+json: {schema: {$ref: '#/components/schemas/Problem'}}
    Done:
      description: The change is made.
      headers:
        Cache-Control: {$ref: '#/components/headers/Cache-Control'}
      content:
        application/json: {schema: {$ref: '#/components/schemas/Done'}}

  schemas:
    Offset:
      description: A place between two appends. Offsets are opaque, and those of one stream sort as text.
      type: string
      minLength: 1
      examples: ['0000000000000001_0000000000000042']
    Problem:
      description: An error (RFC 9457). docs/errors.md lists all reasons.
      type: object
      required: [type, title, status, reason, detail]
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer, format: int64}
        code:
          type: string
          enum: [BAD_REQUEST, UNAUTHORIZED, FORBIDDEN, NOT_FOUND, CONFLICT, GONE, PAYLOAD_TOO_LARGE, RATE_LIMITED,
            UNAVAILABLE, INTERNAL]
          description: Missing for the reason SEQUENCE_CONFLICT.
        reason: {type: string, description: 'The exact reason, such as STREAM_NOT_FOUND.'}
        cause: {type: string, description: 'Which case it is, if the reason has several, such as CLOSED for CONFIG_MISMATCH.'}
        setting: {type: string, description: 'The setting of the limit that has refused the request, such as limits.max_body_bytes, or the field of the key or grant, such as requests_per_second.'}
        blocked_until: {type: string, format: date-time, description: 'The end of the block, for the reason FOLDER_BLOCKED.'}
        detail: {type: string, description: 'A sentence for people, which can change.'}
        instance: {type: string, description: The path of the request.}
        error: {$ref: '#/components/schemas/SubscriptionError'}
        token_file: {type: string, description: 'The path of the admin token, for a client on the same machine.'}
    AppendPart:
      description: One append of a batch.
      type: object
      required: [stream, ticket, body]
      properties:
        stream: {type: string, description: 'The name, with the escapes of a path.'}
        ticket: {type: string, description: 'Stream-Ticket of a single append of this producer to this stream, or a direct ticket.'}
        producer_id: {type: string}
        producer_epoch: {type: integer, format: int64, minimum: 0}
        producer_seq: {type: integer, format: int64, minimum: 0}
        message_id: {type: string, description: As Stream-Message-Id.}
        message_ids: {type: string, description: 'As Stream-Message-Ids. Without IDs or a direct ticket, the three producer fields are required.'}
        incarnation: {type: string, description: As Stream-Incarnation.}
        content_type: {type: string, description: 'The type of the stream, if it is not application/json.'}
        labels: {type: string, description: As Stream-Labels.}
        create: {type: string, description: As Stream-Create. Needs a direct ticket.}
        rules: {type: string, enum: [none], description: 'As Stream-Rules. Without a direct ticket, rules never apply.'}
        body: {type: string, minLength: 1, description: The body of the single append.}
    AppendResult:
      description: The response that the part would get as a single append.
      type: object
      required: [status]
      properties:
        status: {type: integer, format: int64, description: '200 if the part of a producer is stored, and 204 for its repetition or without a producer.'}
        duplicate: {type: string, description: As Stream-Duplicate.}
        next_offset: {$ref: '#/components/schemas/Offset'}
        next_index: {type: integer, format: int64}
        problem: {$ref: '#/components/schemas/Problem'}
    ReadPart:
      description: One live read of a shared request. It has either `stream` and `offset`, or `prefix`.
      type: object
      required: [ticket]
      properties:
        stream: {type: string, description: 'The name, with the escapes of a path.'}
        offset: {type: string, description: 'An offset, `-1` or `now`.'}
        prefix: {type: string, description: The start of the names in a folder.}
        delimiter: {type: string, enum: [/]}
        label: {type: array, items: {type: string}, description: The values of the parameter `label` of the listing.}
        ticket: {type: string, description: 'Stream-Ticket of a read of this stream, or of a listing with the same parameters.'}
    PartEvent:
      description: The data of the event `part`.
      type: object
      required: [part]
      properties:
        part: {type: integer, format: int64, description: 'The position in the request, from 0.'}
        encoding: {type: string, enum: [base64]}
    EndEvent:
      description: The data of the event `end`.
      type: object
      required: [part, status]
      properties:
        part: {type: integer, format: int64}
        status: {type: integer, format: int64, description: The status of the single read.}
        reason: {type: string, description: Why a read with the status 200 has ended.}
        problem: {$ref: '#/components/schemas/Problem'}
    SubscriptionError:
      description: The error of a subscription in the form of the protocol.
      type: object
      required: [code, message]
      properties:
        code: {type: string}
        message: {type: string}
        current_holder: {type: string}
        generation: {type: integer, format: int64}
    ControlEvent:
      description: The data of the event `control`.
      type: object
      required: [streamNextOffset]
      properties:
        streamNextOffset: {$ref: '#/components/schemas/Offset'}
        streamNextIndex: {type: integer, format: int64, description: The index of the message at streamNextOffset.}
        streamCursor: {type: string}
        upToDate: {type: boolean}
        streamClosed: {type: boolean}
        streamCloseReason: {type: string, enum: [lease_expired], description: Only if the writer has died or failed.}
        streamCloseWill: {type: boolean, description: As Stream-Close-Will.}
    Append:
      description: An element of the response to `view=appends`.
      type: object
      required: [offset, nextOffset, index, messages, bytes, time]
      properties:
        offset: {$ref: '#/components/schemas/Offset'}
        nextOffset: {$ref: '#/components/schemas/Offset'}
        index: {type: integer, format: int64, description: The index of the first message.}
        messages: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        time: {type: string, format: date-time}
    Stream:
      description: The entry of a stream in a listing.
      type: object
      required: [name, content_type, next_offset, closed, created_at, size_bytes]
      properties:
        name: {type: string}
        content_type: {type: string}
        next_offset: {$ref: '#/components/schemas/Offset'}
        closed: {type: boolean}
        close_reason: {type: string, enum: [request, lease_expired], description: As Stream-Close-Reason.}
        close_cause: {type: string, enum: [failure, expiry, unknown], description: As Stream-Close-Cause.}
        close_will: {type: boolean, description: As Stream-Close-Will.}
        labels: {type: object, additionalProperties: {type: string}}
        created_at: {type: string, format: date-time}
        size_bytes: {type: integer, format: int64, description: From the earliest retained offset to the tail.}
        last_write_at: {type: string, format: date-time}
        ttl_seconds: {type: integer, format: int64}
        expires_at: {type: string, format: date-time}
        forked_from: {type: string}
        ttl_after_close_seconds: {type: integer, format: int64}
        lease_seconds: {type: integer, format: int64}
        retention_bytes: {type: integer, format: int64}
        retention_age_seconds: {type: integer, format: int64}
        compact: {type: string, enum: [state]}
        earliest_offset: {$ref: '#/components/schemas/Offset'}
        actions:
          type: array
          items: {type: string}
          description: Which of read, append, close and delete the client may do.
    StreamPage:
      type: object
      required: [streams]
      properties:
        streams: {type: array, items: {$ref: '#/components/schemas/Stream'}}
        prefixes: {type: array, items: {type: string}, description: 'The folders, with `delimiter=/`.'}
        next: {type: string, description: The parameter `after` of the next page. The last page has none.}
    StreamDetails:
      allOf:
        - {$ref: '#/components/schemas/Stream'}
        - type: object
          required: [recent_offset, has_forks, producers, subscriptions]
          properties:
            recent_offset: {type: string, description: 'An offset about 64 KiB before the tail, or -1.'}
            has_forks: {type: boolean}
            producers:
              type: [array, 'null']
              items: {$ref: '#/components/schemas/Producer'}
              description: Null without the scope `append`.
            more_producers: {type: boolean, description: 'The list ends after 1,000 entries.'}
            subscriptions:
              type: [array, 'null']
              items: {$ref: '#/components/schemas/StreamSubscription'}
              description: Null without the scope `admin`.
            more_subscriptions: {type: boolean, description: 'The list ends after 1,000 entries.'}
    Producer:
      type: object
      required: [id, epoch, last_seq]
      properties:
        id: {type: string}
        epoch: {type: integer, format: int64}
        last_seq: {type: integer, format: int64}
    StreamSubscription:
      type: object
      required: [id, status, state, acked_offset, lag_bytes]
      properties:
        id: {type: string}
        status: {type: string}
        acked_offset: {$ref: '#/components/schemas/Offset'}
        lag_bytes: {type: integer, format: int64}
        attempts: {type: integer, format: int64, description: Failed attempts of the next message.}
        state: {$ref: '#/components/schemas/SubscriptionState'}
        paused_at: {type: integer, format: int64, description: In Unix milliseconds.}
        unattended_since: {type: integer, format: int64, description: In Unix milliseconds. The backlog has had no worker since then.}
    NamedEntry:
      description: The data of the events `deleted` and `folder`.
      type: object
      required: [name]
      properties:
        name: {type: string}
    UsagePage:
      description: Add up all pages.
      type: object
      required: [usage, folders]
      properties:
        usage: {$ref: '#/components/schemas/FolderUsage'}
        folders: {type: array, items: {$ref: '#/components/schemas/FolderUsage'}}
        next: {type: string, description: The parameter `after` of the next page. The last page has none.}
    FolderUsage:
      type: object
      required: [name, streams, size_bytes]
      properties:
        name: {type: string}
        streams: {type: integer, format: int64}
        size_bytes: {type: integer, format: int64}
        kept_bytes: {type: integer, format: int64, description: Deleted and trimmed data that forks inherit.}
        last_write_at: {type: string, format: date-time}
        quota: {$ref: '#/components/schemas/Quota'}
    Quota:
      description: The quota of a folder that the client may read as a whole. Do not add it up over pages.
      type: object
      required: [used_bytes, used_streams]
      properties:
        max_bytes: {type: integer, format: int64}
        max_streams: {type: integer, format: int64}
        used_bytes: {type: integer, format: int64}
        used_streams: {type: integer, format: int64}
    BlockPage:
      type: object
      required: [blocks]
      properties:
        blocks: {type: array, items: {$ref: '#/components/schemas/Block'}}
        next: {type: string, description: The parameter `after` of the next page. The last page has none.}
    Block:
      type: object
      required: [digest, blocked_until]
      properties:
        folder: {type: string, description: Missing if the cluster cannot name the folder.}
        digest: {type: string, description: The SHA-256 of the folder in hexadecimal digits.}
        blocked_until: {type: string, format: date-time}
    DeletionPage:
      description: Add up all pages.
      type: object
      required: [deleted, size_bytes, with_forks, streams]
      properties:
        deleted: {type: integer, format: int64}
        size_bytes: {type: integer, format: int64}
        with_forks: {type: integer, format: int64, description: The number of streams whose data forks use.}
        streams:
          type: array
          items: {$ref: '#/components/schemas/DeletedStream'}
          description: Only those that the client can read.
        next: {type: string, description: The parameter `after` of the next page. The last page has none.}
        erase_id: {type: integer, format: int64, description: Only in the last page of an erase.}
        blocked_until: {type: string, format: date-time, description: 'The end of the block, after a deletion with `block`.'}
        unblocked: {type: boolean, description: 'After `unblock`: whether the folder had a block.'}
    DeletedStream:
      type: object
      required: [name, size_bytes]
      properties:
        name: {type: string}
        size_bytes: {type: integer, format: int64}
        deleted_before: {type: boolean}
        has_forks: {type: boolean}
    EraseStatus:
      type: object
      required: [erase_id, requested_at, complete, members, tier_complete, holds]
      properties:
        erase_id: {type: integer, format: int64}
        requested_at: {type: string, format: date-time}
        complete: {type: boolean, description: The bytes have left all members and the tier.}
        members: {type: array, items: {$ref: '#/components/schemas/EraseMember'}}
        tier_complete: {type: boolean}
        holds:
          type: array
          items: {type: string}
          description: The holds of backups that can keep such data in the tier.
        quarantines:
          type: array
          items: {type: string}
          description: The IDs of the members with a quarantine directory, which can contain the data. Absent if there is none.
    EraseMember:
      type: object
      required: [node_id, reachable, complete]
      properties:
        node_id: {type: string}
        reachable: {type: boolean}
        complete: {type: boolean}
    Access:
      type: object
      required: [access_control, permissions]
      properties:
        access_control: {type: boolean, description: False if the node ignores credentials.}
        name: {type: string}
        permissions: {type: array, items: {$ref: '#/components/schemas/Grant'}}
        expires_at: {type: string, format: date-time}
        per_request: {type: boolean, description: An authorisation service decides about each request.}
        node: {$ref: '#/components/schemas/ClientLimits'}
    ClientLimits:
      description: The limits of the client on the node that has answered.
      type: object
      required: [client, limits]
      properties:
        client: {type: string, description: Whose requests count together.}
        limits: {type: array, items: {$ref: '#/components/schemas/ClientLimit'}}
    ClientLimit:
      type: object
      required: [name, max, setting]
      properties:
        name: {type: string}
        max: {type: integer, description: What the client can use if it is alone.}
        setting: {type: string, description: 'The setting of the limit, or `set by its key or grant`.'}
    Grant:
      type: object
      required: [actions, streams]
      properties:
        actions: {type: array, items: {type: string}}
        streams: {type: array, items: {type: string}, description: Patterns of names.}
    SubscriptionConfig:
      description: >-
        A subscription needs `pattern` or `streams`. A webhook needs `webhook`, pull-wake needs `wake_stream`, and fetch needs `pattern`.
      type: object
      required: [type]
      properties:
        type: {type: string, enum: [webhook, pull-wake, fetch]}
        pattern: {type: string, description: '`*` stands for one segment of a name, and `**` for any number.'}
        patterns: {type: array, items: {type: string}, description: Several patterns in place of `pattern`.}
        exclude: {type: array, items: {type: string}, description: Patterns of streams to leave out.}
        streams: {type: array, items: {type: string}}
        webhook: {$ref: '#/components/schemas/WebhookTarget'}
        wake_stream: {type: string}
        lease_ttl_ms: {type: integer, format: int64, minimum: 1000, maximum: 600000}
        description: {type: string}
        wake_on:
          type: array
          items: {type: string, enum: [append, close]}
          description: The default is append.
        from: {type: string, enum: [now, start], description: Where the existing streams begin. It matters only at the creation.}
        min_interval_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 86400000
          description: The time between the starts of two wakes.
    WebhookTarget:
      type: object
      required: [url]
      properties:
        url: {type: string}
    Subscription:
      type: object
      required: [id, subscription_id, type, pattern, streams, webhook, wake_stream, lease_ttl_ms, created_at, status,
        description, state]
      properties:
        id: {type: string}
        subscription_id: {type: string}
        type: {type: string, enum: [webhook, pull-wake, fetch]}
        pattern: {type: [string, 'null'], description: The first pattern.}
        patterns: {type: array, items: {type: string}, description: All patterns. Only if there are several or an exclusion.}
        exclude: {type: array, items: {type: string}}
        streams: {type: array, items: {$ref: '#/components/schemas/Link'}}
        webhook:
          oneOf:
            - {$ref: '#/components/schemas/Webhook'}
            - {type: 'null'}
        wake_stream: {type: [string, 'null']}
        lease_ttl_ms: {type: integer, format: int64}
        created_at: {type: string, format: date-time}
        status: {type: string}
        description: {type: [string, 'null']}
        wake_on:
          type: array
          items: {type: string, enum: [append, close]}
          description: The default is append.
        min_interval_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 86400000
          description: The time between the starts of two wakes.
        last_error: {type: string}
        pending_streams: {type: integer, format: int64, description: 'Only for a subscription that uses fetch, or if `streams` is incomplete.'}
        progress: {$ref: '#/components/schemas/SubscriptionProgress'}
        streams_omitted: {type: boolean, description: There are more streams than `max_streams`.}
        failing_streams: {type: integer, format: int64}
        workers: {type: array, items: {$ref: '#/components/schemas/Worker'}}
        stuck: {type: array, items: {$ref: '#/components/schemas/StuckStream'}}
        deferred: {type: array, description: 'Streams that wait with a reason, which is in `error`.', items: {$ref: '#/components/schemas/StuckStream'}}
        state: {$ref: '#/components/schemas/SubscriptionState'}
        problems: {type: array, items: {$ref: '#/components/schemas/SubscriptionProblem'}}
        paused_at: {type: integer, format: int64, description: In Unix milliseconds.}
        unattended_since: {type: integer, format: int64, description: In Unix milliseconds. The backlog has had no worker since then.}
        absent_workers: {type: integer, format: int64, description: Workers that have ignored available work for a lease period.}
        waiting_streams: {type: integer, format: int64, description: Streams whose handler has chosen a delay.}
        deferred_streams: {type: integer, format: int64, description: Waiting streams whose handler has given a reason.}
        stuck_streams: {type: integer, format: int64, description: Streams whose next message has failed at least five times.}
        running_since: {type: integer, format: int64, description: In Unix milliseconds. The start of the longest running call.}
        lost_streams: {type: integer, format: int64, description: Streams that lost unacknowledged data to expiry or retention.}
        lost_bytes: {type: integer, format: int64, description: The size of the lost data.}
        lost_at: {type: integer, format: int64, description: In Unix milliseconds. The last loss.}
    Worker:
      type: object
      required: [worker, streams, active_at]
      properties:
        worker: {type: string}
        streams: {type: integer, description: The number of its leases.}
        active_at: {type: integer, format: int64, description: In Unix milliseconds. Idle waiting does not update it.}
        failing: {type: boolean}
        stopping: {type: boolean}
        absent: {type: boolean, description: It has ignored available work for a lease period.}
    SubscriptionState:
      description: The kind of the most urgent problem that affects the processing now. Later versions can add values.
      type: string
      enum: [active, paused, failed, no_workers, failing, workers_died, slow, deferred]
    SubscriptionProgress:
      type: object
      description: A creation, a change of the patterns or a move of many cursors that is not complete yet.
      required: [task, streams]
      properties:
        task: {type: string, enum: [link, rewind, skip]}
        streams: {type: integer, format: int64, description: The streams that it has visited so far.}
    SubscriptionProblem:
      description: A part of the node's diagnosis. Lists have the most urgent problem first.
      type: object
      required: [kind, severity, text, fix]
      properties:
        kind: {type: string, enum: [paused, failed, no_workers, failing, workers_died, slow, deferred, lost]}
        severity: {type: string, enum: [notice, warning, critical]}
        text: {type: string, description: For people. The wording can change.}
        fix: {type: string}
    StuckStream:
      type: object
      required: [stream, attempts]
      properties:
        stream: {type: string}
        index: {type: integer, format: int64, description: The first unacknowledged message.}
        attempts: {type: integer, format: int64, description: Failed attempts of this message.}
        error: {type: string}
        retry_at: {type: integer, format: int64, description: In Unix milliseconds.}
        worker: {type: string}
        running_since: {type: integer, format: int64, description: In Unix milliseconds.}
        crashes: {type: integer, format: int64, description: Expired leases of this message.}
        cause: {type: string, enum: [failing, workers_died], description: 'workers_died if only leases have expired, without an error.'}
        lag: {type: integer, format: int64, description: Unacknowledged messages.}
    Link:
      type: object
      required: [path, link_type, acked_offset]
      properties:
        path: {type: string}
        link_type: {type: string, enum: [glob, explicit]}
        acked_offset: {$ref: '#/components/schemas/Offset'}
        pending: {type: boolean, description: Only with `view=lag`.}
        index: {type: integer, format: int64, description: The first unacknowledged message. Only with `view=lag`.}
        lag: {type: integer, format: int64, description: Unacknowledged messages. Only with `view=lag`.}
        retry_at: {type: integer, format: int64, description: In Unix milliseconds. The end of a wait. Only with `view=lag`.}
    Webhook:
      type: object
      required: [url, signing]
      properties:
        url: {type: string}
        signing: {$ref: '#/components/schemas/WebhookSigning'}
    WebhookSigning:
      type: object
      required: [alg, kid, jwks_url]
      properties:
        alg: {type: string}
        kid: {type: string}
        jwks_url: {type: string}
    SubscriptionPage:
      type: object
      properties:
        subscriptions: {type: array, items: {$ref: '#/components/schemas/SubscriptionEntry'}}
        ids: {type: array, items: {type: string}, description: 'With `delivering`, if the client has the scope `subscribe` for the stream.'}
        hidden: {type: integer, description: 'With `delivering`, the number of subscriptions that `ids` omits.'}
        behind: {type: array, items: {type: string}, description: 'With `delivering`, those of `ids` that have unhandled messages or a timer in the stream.'}
        updating: {type: boolean, description: 'With `delivering`, some subscriptions may not have a cursor in the stream yet.'}
        next: {type: string, description: The parameter `after` of the next page. The last page has none.}
    SubscriptionEntry:
      type: object
      required: [id, type, pattern, wake_stream, webhook_url, status, pending_streams, generation, holder, retries,
        next_attempt_at, state]
      properties:
        id: {type: string}
        type: {type: string, enum: [webhook, pull-wake, fetch]}
        pattern: {type: [string, 'null'], description: The first pattern.}
        patterns: {type: array, items: {type: string}, description: All patterns. Only if there are several or an exclusion.}
        exclude: {type: array, items: {type: string}}
        wake_stream: {type: [string, 'null']}
        webhook_url: {type: [string, 'null']}
        status: {type: string}
        pending_streams: {type: integer, format: int64}
        generation: {type: integer, format: int64}
        holder: {type: [string, 'null']}
        retries: {type: integer, format: int64}
        next_attempt_at: {type: [integer, 'null'], format: int64, description: In Unix milliseconds.}
        pending_since: {type: integer, format: int64, description: In Unix milliseconds. No pending stream has waited longer.}
        last_error: {type: string}
        can_wake: {type: boolean}
        worker_count: {type: integer}
        leased_streams: {type: integer, format: int64}
        failing_streams: {type: integer, format: int64}
        wake_on:
          type: array
          items: {type: string, enum: [append, close]}
          description: The default is append.
        min_interval_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 86400000
          description: The time between the starts of two wakes.
        state: {$ref: '#/components/schemas/SubscriptionState'}
        problems: {type: array, items: {$ref: '#/components/schemas/SubscriptionProblem'}}
        paused_at: {type: integer, format: int64, description: In Unix milliseconds.}
        unattended_since: {type: integer, format: int64, description: In Unix milliseconds. The backlog has had no worker since then.}
        absent_workers: {type: integer, format: int64, description: Workers that have ignored available work for a lease period.}
        waiting_streams: {type: integer, format: int64, description: Streams whose handler has chosen a delay.}
        deferred_streams: {type: integer, format: int64, description: Waiting streams whose handler has given a reason.}
        stuck_streams: {type: integer, format: int64, description: Streams whose next message has failed at least five times.}
        running_since: {type: integer, format: int64, description: In Unix milliseconds. The start of the longest running call.}
        lost_streams: {type: integer, format: int64, description: Streams that lost unacknowledged data to expiry or retention.}
        lost_bytes: {type: integer, format: int64, description: The size of the lost data.}
        lost_at: {type: integer, format: int64, description: In Unix milliseconds. The last loss.}
    PatternChange:
      type: object
      required: [patterns, from]
      properties:
        patterns: {type: array, items: {type: string}}
        exclude: {type: array, items: {type: string}}
        from: {type: string, enum: [now, start], description: Where the existing streams begin that did not match before.}
        drop_cursors: {type: boolean, description: 'Confirms that streams which no longer match lose their cursors, backlog and timers.'}
    LeasePeriod:
      type: object
      required: [lease_ttl_ms]
      properties:
        lease_ttl_ms: {type: integer, format: int64, minimum: 1000, maximum: 600000}
    AddedStreams:
      type: object
      required: [streams]
      properties:
        streams: {type: array, items: {type: string}}
    FetchRequest:
      type: object
      required: [worker]
      properties:
        worker: {type: string, description: 'Unique for each process start, by convention HOST/RANDOM. At most 256 bytes.'}
        acks: {type: array, maxItems: 1000, items: {$ref: '#/components/schemas/LeaseAck'}}
        max_streams: {type: integer, minimum: 0, maximum: 1000, default: 1, description: The number of new leases.}
        max_messages: {type: integer, minimum: 1, maximum: 100000, default: 10, description: For each stream.}
        wait_ms: {type: integer, format: int64, minimum: 0, description: The long-poll timeout is the default and the limit.}
        exclusive: {type: boolean, description: Only one worker gets leases at a time.}
        stop: {type: boolean, description: The worker takes no new leases and returns those that it does not mention.}
        seq: {type: integer, format: int64, minimum: 0, description: A higher number replaces the earlier requests of the worker.}
        token: {type: string, description: The `callback_token` of a wake. Only a webhook subscription needs it.}
        whole_appends: {type: boolean, description: A batch exceeds `max_messages` to complete its last append.}
    LeaseAck:
      type: object
      required: [stream, lease, next_index]
      properties:
        stream: {type: string}
        lease: {type: integer, format: int64}
        next_index: {type: integer, format: int64, description: The first message that is not done.}
        error: {type: string, description: Why the message at `next_index` has failed.}
        keep: {type: boolean, description: The lease continues. Not allowed with `error`.}
        retry_after_ms: {type: integer, format: int64, description: Turns `error` into a wait of this length.}
    FetchResult:
      type: object
      required: [streams, revoked, more, lease_ttl_ms, waited_ms]
      properties:
        streams: {type: array, items: {$ref: '#/components/schemas/LeasedBatch'}}
        revoked: {type: array, items: {type: integer, format: int64}, description: The kept leases that are no longer valid.}
        more: {type: boolean, description: This worker could get more streams.}
        lease_ttl_ms: {type: integer, format: int64}
        waited_ms: {type: integer, format: int64, description: The time from the arrival of the request to its last lease renewal.}
        rewound: {type: array, items: {type: integer, format: int64}, description: The revoked leases whose running message is redelivered.}
        paused: {type: boolean, description: Finish the running calls and return the leases.}
        max_retry_after_ms: {type: integer, format: int64, description: The upper limit of `retry_after_ms`.}
    LeasedBatch:
      type: object
      description: Has either `messages` or `offset`.
      required: [stream, lease, index, next_index, attempt, key_prefix]
      properties:
        stream: {type: string}
        lease: {type: integer, format: int64, description: A rising fencing token.}
        index: {type: integer, format: int64, description: The index of the first message.}
        next_index: {type: integer, format: int64, description: The index after the last message.}
        attempt: {type: integer, format: int64, description: The attempt number of the first message. It begins at 1.}
        key_prefix: {type: string, description: Append the index of a message to get its idempotency key.}
        times:
          type: array
          items: {type: array, minItems: 2, maxItems: 2, items: {type: integer, format: int64}}
          description: Pairs of an index and the append time of the messages from there on, in Unix milliseconds.
        messages: {type: array, items: {}}
        offset: {$ref: '#/components/schemas/Offset'}
        up_to_date: {type: boolean}
        closed: {type: boolean}
        trimmed: {type: boolean, description: Earlier messages were removed before a worker handled them.}
        error: {type: string, description: Why the stream cannot be consumed.}
        crashes: {type: integer, format: int64, description: Expired leases of the first message.}
    ClaimRequest:
      type: object
      required: [worker]
      properties:
        worker: {type: string}
    Claim:
      type: object
      required: [wake_id, generation, token, streams, lease_ttl_ms]
      properties:
        wake_id: {type: string}
        generation: {type: integer, format: int64}
        token: {type: string, description: The bearer token for ack and release.}
        streams: {type: array, items: {$ref: '#/components/schemas/WakeStream'}}
        lease_ttl_ms: {type: integer, format: int64}
    Wake:
      type: object
      required: [subscription_id, wake_id, generation, streams, callback_url, callback_token]
      properties:
        subscription_id: {type: string}
        wake_id: {type: string}
        generation: {type: integer, format: int64}
        streams: {type: array, items: {$ref: '#/components/schemas/WakeStream'}}
        callback_url: {type: string}
        callback_token: {type: string}
    WakeStream:
      type: object
      required: [path, link_type, acked_offset, tail_offset, has_pending]
      properties:
        path: {type: string}
        link_type: {type: string, enum: [glob, explicit]}
        acked_offset: {$ref: '#/components/schemas/Offset'}
        tail_offset: {$ref: '#/components/schemas/Offset'}
        has_pending: {type: boolean}
        closed: {type: boolean}
        trimmed: {type: boolean, description: Unprocessed data before `acked_offset` was removed.}
    WakeResponse:
      type: object
      properties:
        done: {type: boolean, description: Acknowledges everything that the wake lists.}
    AckRequest:
      type: object
      required: [wake_id, generation]
      properties:
        wake_id: {type: string}
        generation: {type: integer, format: int64}
        acks: {type: array, items: {$ref: '#/components/schemas/Ack'}}
        done: {type: boolean, description: 'Ends the wake. Otherwise, the request extends the lease.'}
    Ack:
      type: object
      required: [offset]
      properties:
        stream: {type: string}
        path: {type: string, description: Used if `stream` is missing.}
        offset: {$ref: '#/components/schemas/Offset'}
        closed: {type: boolean, description: The worker has seen the close.}
    AckResult:
      type: object
      required: [ok, next_wake]
      properties:
        ok: {type: boolean}
        next_wake: {type: boolean}
    Rewind:
      type: object
      description: Has one of `stream` with `offset`, `prefix` and `all`.
      properties:
        stream: {type: string}
        prefix: {type: string, description: Like `all` for one folder. It ends with a slash.}
        offset: {type: string, description: 'An offset, `index:N`, `time:TIME`, or -1 for the start.'}
        all: {type: boolean, description: Moves all cursors to the start or to the time in `offset`.}
    Skip:
      type: object
      description: Has either `stream` or `prefix`.
      properties:
        stream: {type: string}
        prefix: {type: string, description: A folder that ends with a slash. `offset` must then be `now` or `time:TIME`.}
        offset:
          type: string
          description: An offset, `index:N`, or `now` for the end. The default skips one message, or one append if the workers use raw wakes.
    SkipResult:
      type: object
      required: [acked_offset]
      properties:
        skipped: {type: integer, format: int64, description: The number of messages. Absent if the stream has no indexes.}
        acked_offset: {$ref: '#/components/schemas/Offset'}
    KeySet:
      description: A JSON Web Key Set (RFC 7517).
      type: object
      required: [keys]
      properties:
        keys: {type: array, items: {$ref: '#/components/schemas/Key'}}
    Key:
      type: object
      required: [kty, crv, kid, x]
      properties:
        kty: {type: string}
        crv: {type: string}
        kid: {type: string}
        use: {type: string}
        alg: {type: string}
        x: {type: string}
    ClusterStatus:
      type: object
      required: [summary, node_id, cluster_id, leader, term, commit_index, applied_index, last_index, failure_tolerance,
        out_of_space, members, conflicts]
      properties:
        summary: {$ref: '#/components/schemas/Summary'}
        node_id: {type: string}
        cluster_id: {type: string}
        leader: {type: string, description: Empty if no leader is known.}
        term: {type: integer, format: int64}
        commit_index: {type: integer, format: int64}
        applied_index: {type: integer, format: int64}
        last_index: {type: integer, format: int64}
        failure_tolerance: {type: integer, format: int64}
        upgrade_not_final: {type: string, description: Why the cluster has not reached the feature level of this node.}
        out_of_space: {type: array, items: {type: string}}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}}
        conflicts: {type: array, items: {$ref: '#/components/schemas/Conflict'}}
        waiting: {$ref: '#/components/schemas/ClusterProblem'}
        conditions: {type: array, items: {$ref: '#/components/schemas/Condition'}, description: Of all reachable members.}
        concerns: {type: array, items: {$ref: '#/components/schemas/Concern'}}
        tier: {$ref: '#/components/schemas/TierSummary'}
    Summary:
      type: object
      required: [level, text, accepts_writes, since, problems]
      properties:
        level: {type: string, enum: [ok, warning, critical]}
        text: {type: string}
        accepts_writes: {type: boolean}
        since: {type: string, format: date-time}
        problems: {type: array, items: {$ref: '#/components/schemas/ClusterProblem'}}
    Condition:
      type: object
      description: Something that is wrong with a node and lasts.
      required: [kind, severity, message, risk, fix, check, runbook]
      properties:
        kind: {type: string}
        subject: {type: string, description: 'Tells the conditions of one kind apart, such as a member or a setting.'}
        node: {type: string, description: Absent if the condition is about the cluster.}
        severity: {type: string, enum: [notice, advice, warning, critical]}
        since: {type: string, format: date-time, description: Absent if the start is unknown.}
        message: {type: string, description: 'What is wrong, with the cause.'}
        risk: {type: string}
        fix: {type: string}
        check: {type: string, description: The name of its findings in doctor.}
        runbook: {type: string}
    Concern:
      type: object
      description: A limit or a background task that needs attention.
      required: [name, state, message, fix]
      properties:
        name: {type: string, description: 'The key of a setting, or the name of a task.'}
        node: {type: string, description: Absent if the concern is about the cluster.}
        state: {type: string, enum: [near, reached, stuck]}
        message: {type: string}
        fix: {type: string}
    ClusterProblem:
      type: object
      required: [message, fix]
      properties:
        message: {type: string}
        fix: {type: string}
        since: {type: string, format: date-time}
    Member:
      type: object
      required: [node_id, peer_addr, http_addr, version, level, voter, leader, reachable, applied, lag, disk]
      properties:
        node_id: {type: string}
        peer_addr: {type: string}
        http_addr: {type: string}
        version: {type: string}
        level:
          type: integer
          format: int64
          description: The highest feature level that the member supports.
        voter: {type: boolean}
        leader: {type: boolean}
        reachable: {type: boolean}
        applied: {type: integer, format: int64}
        lag: {type: integer, format: int64, description: In log entries.}
        disk: {$ref: '#/components/schemas/Disk'}
        damage: {type: string}
        stalled: {type: string, description: Why a reachable member stores no new entries. A voter then does not count for the failure tolerance.}
        snapshot:
          type: object
          description: The copy of the database that the member is receiving, if any.
          properties:
            index: {type: integer, format: int64, description: The last log entry that the snapshot includes.}
            received_bytes: {type: integer, format: int64}
            total_bytes: {type: integer, format: int64}
        read_replica: {type: boolean}
        holds_level: {type: boolean}
        unreachable_seconds: {type: integer, format: int64}
        unreachable_cause: {type: string, description: "Why the member is unreachable, as far as this node can tell."}
        unreachable_fix: {type: string}
        may_run: {type: boolean, description: "The unreachable member refuses this node, or the DNS of this node fails."}
        other_join_token: {type: boolean}
        last_backup: {type: string, format: date-time, description: The time of the last backup that was read from this member.}
    Disk:
      type: object
      required: [level, free_bytes, total_bytes, ballast_bytes]
      properties:
        level: {type: string, description: Empty if the node does not check its disk.}
        free_bytes: {type: integer, format: int64}
        total_bytes: {type: integer, format: int64}
        ballast_bytes: {type: integer, format: int64}
        required_bytes: {type: integer, format: int64}
    Conflict:
      description: A node that is refused because of a mistake in the setup.
      type: object
      required: [kind, node_id, peer_addr]
      properties:
        kind: {type: string, enum: [duplicate_node_id, other_cluster]}
        node_id: {type: string}
        peer_addr: {type: string}
        cluster_id: {type: string}
        other_addr: {type: string, description: The peer address of the other node with this node ID.}
    Overview:
      type: object
      required: [streams, stored_bytes, step_seconds, history, events, backups, clock_offsets_seconds, missing, failing_subscriptions,
        limits, most_refused]
      properties:
        streams: {type: [integer, 'null'], format: int64, description: Null during the first count.}
        stored_bytes: {type: integer, format: int64, description: 'The size of all streams, without replicas.'}
        step_seconds: {type: number, description: The time between two points of the history.}
        history: {type: array, items: {$ref: '#/components/schemas/Point'}, description: Oldest first.}
        events: {type: array, items: {$ref: '#/components/schemas/MemberEvent'}, description: Newest first.}
        backups: {type: array, items: {$ref: '#/components/schemas/Backup'}}
        clock_offsets_seconds:
          description: The time by which the clock of each other member is ahead.
          type: object
          additionalProperties: {type: number}
        join_address: {type: string, description: The value of --join for a new node.}
        join_flags: {type: array, items: {type: string}, description: The flags for access control and the join token that a new node needs.}
        missing: {type: array, items: {type: string}, description: Members that did not respond.}
        failing_subscriptions:
          oneOf:
            - {$ref: '#/components/schemas/FailingSubscriptions'}
            - {type: 'null'}
        limits: {type: array, items: {$ref: '#/components/schemas/LimitUse'}, description: Each on the member with the highest use.}
        most_refused: {type: array, items: {$ref: '#/components/schemas/Tally'}, description: The ten highest counts of refusals by limits.}
    LimitUse:
      type: object
      required: [limit, node, used, max]
      properties:
        limit: {type: string, description: The key of the setting.}
        node: {type: string}
        used: {type: integer, format: int64}
        max: {type: integer, format: int64}
    Top:
      type: object
      required: [requests, lists, missing]
      properties:
        requests: {type: integer, format: int64, description: Of all clients in the last five to ten minutes.}
        lists:
          description: >-
            Up to ten rows each, the highest count first. `clients`, `streams` and `folders` have the most requests.
            `backends`, `limits`, `requests` and `conflicts` have the most refusals of their kind.
          type: object
          additionalProperties: {type: array, items: {$ref: '#/components/schemas/Tally'}}
        cut: {type: array, items: {type: string}, description: The lists that have more than the ten rows shown. Absent if there are none.}
        missing: {type: array, items: {type: string}, description: 'Members that did not respond, or are older than version 0.9.0.'}
    Tally:
      type: object
      required: [party, name, count]
      properties:
        party: {type: string, enum: [client, folder, stream]}
        name: {type: string, description: Cut after 200 bytes.}
        reason: {type: string, description: Of the refusals. Absent in the lists of the busiest.}
        limit: {type: string, description: 'The setting, or the field of the key or grant, that has refused the requests. Absent for a fixed limit.'}
        detail: {type: string, description: Explains a refusal that no limit has caused.}
        count: {type: integer, format: int64, description: The requests in the last five to ten minutes. An estimate on a busy cluster.}
    Point:
      type: object
      required: [appends_per_second, live_readers]
      properties:
        appends_per_second: {type: number}
        live_readers: {type: number}
        p99_seconds: {type: number}
    MemberEvent:
      type: object
      required: [at, node, kind]
      properties:
        at: {type: string, format: date-time}
        node: {type: string}
        kind: {type: string, enum: [started, elected, unreachable, reachable]}
        term: {type: integer, format: int64}
    Backup:
      type: object
      required: [id, node, index, taken_at]
      properties:
        id: {type: string}
        node: {type: string}
        index: {type: integer, format: int64}
        taken_at: {type: string, format: date-time}
    FailingSubscriptions:
      type: object
      required: [total, count, oldest]
      properties:
        total: {type: integer, format: int64, description: 'All subscriptions, also those that work.'}
        count: {type: integer, format: int64}
        oldest: {type: array, items: {$ref: '#/components/schemas/FailingSubscription'}}
        loss_count: {type: integer, format: int64, description: The subscriptions that have lost unhandled data within a day.}
        losses: {type: array, items: {$ref: '#/components/schemas/SubscriptionLoss'}}
        deferrals: {type: array, items: {$ref: '#/components/schemas/SubscriptionDeferral'}}
    SubscriptionDeferral:
      type: object
      required: [id, streams]
      properties:
        id: {type: string}
        streams: {type: integer, format: int64, description: The streams that wait with a reason.}
    SubscriptionLoss:
      type: object
      required: [id, bytes, at]
      properties:
        id: {type: string}
        bytes: {type: integer, format: int64, description: All data that the subscription has lost since its creation.}
        at: {type: string, format: date-time, description: The last loss.}
    FailingSubscription:
      type: object
      required: [id, reason, failures]
      properties:
        id: {type: string}
        reason: {type: string}
        failures: {type: integer, format: int64}
        problems: {type: array, items: {$ref: '#/components/schemas/SubscriptionProblem'}}
    DoctorReport:
      type: object
      required: [findings, level]
      properties:
        findings: {type: array, items: {$ref: '#/components/schemas/Finding'}}
        level: {type: string, enum: [ok, unknown, warning, critical]}
    Finding:
      type: object
      required: [level, check, message]
      properties:
        level: {type: string, enum: [ok, unknown, warning, critical]}
        check: {type: string}
        node: {type: string}
        message: {type: string}
        risk: {type: string}
        fix: {type: string}
        runbook: {type: string}
        condition: {type: string, description: The kind of the condition that a node has reported.}
        since: {type: string, format: date-time}
    NodeConfig:
      type: object
      required: [node_id, version, profile, settings]
      properties:
        node_id: {type: string}
        version: {type: string}
        profile: {type: string}
        settings: {type: array, items: {$ref: '#/components/schemas/Setting'}}
        key_digests:
          type: object
          additionalProperties: {type: string}
    Setting:
      type: object
      required: [key, value, source]
      properties:
        key: {type: string}
        value: {type: string, description: Secrets are redacted.}
        source: {type: string}
    Checksum:
      type: object
      required: [applied, sum, keys, bytes]
      properties:
        applied: {type: integer, format: int64}
        sum: {type: string}
        keys: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
    JoinRequest:
      type: object
      required: [address]
      properties:
        address: {type: string, description: 'The gossip address of a member, as HOST:PORT.'}
    TransferRequest:
      type: object
      properties:
        to: {type: string, description: 'The ID of the new leader. Without it, the leader chooses.'}
    Done:
      type: object
      required: [done]
      properties:
        done: {type: boolean}
    RotatedKey:
      type: object
      required: [done, kid]
      properties:
        done: {type: boolean}
        kid: {type: string}
    RepairedTime:
      type: object
      required: [done, set_back_seconds]
      properties:
        done: {type: boolean}
        set_back_seconds: {type: number}
    FailedBackup:
      type: object
      required: [error]
      properties:
        error: {type: string, description: The cause of the condition `backup_failed`.}
    CompletedBackup:
      type: object
      required: [id, index, taken_at]
      properties:
        id: {type: string}
        index: {type: integer, format: int64}
        taken_at: {type: string, format: date-time}
    TierSummary:
      type: object
      required: [mode, local_bytes, local_limit_bytes, archived_bytes, objects, object_bytes, failing]
      properties:
        mode: {type: string, enum: ['on', paused, 'off', resuming]}
        local_bytes: {type: integer, format: int64}
        local_limit_bytes: {type: integer, format: int64}
        archived_bytes: {type: integer, format: int64}
        objects: {type: integer, format: int64}
        object_bytes: {type: integer, format: int64}
        failing: {type: boolean}
    TierStatus:
      allOf:
        - {$ref: '#/components/schemas/TierSummary'}
        - type: object
          required: [configured, owner, released_objects, held_objects, foreign_objects, holds, unconfirmed_members]
          properties:
            configured: {type: boolean}
            owner: {type: string}
            released_objects: {type: integer, format: int64}
            held_objects: {type: integer, format: int64}
            foreign_objects: {type: integer, format: int64}
            holds: {type: array, items: {$ref: '#/components/schemas/TierHold'}}
            unconfirmed_members: {type: array, items: {type: string}}
            problem: {type: string}
    TierHold:
      type: object
      required: [id, at, sealed]
      properties:
        id: {type: string}
        at: {type: string, format: date-time}
        sealed: {type: boolean}
    TierVerified:
      description: Each object has a line. The last line has `done` or `error`.
      type: object
      properties:
        object: {type: string}
        bytes: {type: integer, format: int64}
        damage: {type: string}
        done: {type: boolean}
        error: {type: string}
    TierGarbage:
      type: object
      required: [expired, orphans, rewrites]
      properties:
        expired: {$ref: '#/components/schemas/TierObjects'}
        orphans: {$ref: '#/components/schemas/TierObjects'}
        rewrites: {$ref: '#/components/schemas/TierObjects'}
    TierObjects:
      type: object
      required: [count, names]
      properties:
        count: {type: integer, format: int64}
        names: {type: array, items: {type: string}, description: 'The first 1,000.'}
    TierChange:
      description: Has either `mode` or `release`.
      type: object
      properties:
        mode: {type: string, enum: ['on', paused, 'off']}
        release: {type: string, description: The ID of a hold.}
        cluster_id: {type: string, description: Another cluster rejects the change.}
    Session:
      type: object
      required: [auth_required, serves, base_path]
      properties:
        auth_required: {type: boolean}
        serves: {$ref: '#/components/schemas/ServedAPIs'}
        base_path: {type: string}
        other_nodes: {type: array, items: {type: string}}
        node_id: {type: string}
        version: {type: string}
        caller: {$ref: '#/components/schemas/Caller'}
        error: {type: string, description: Why there is no caller.}
    ServedAPIs:
      description: The APIs of this port.
      type: object
      required: [streams, cluster]
      properties:
        streams: {type: boolean}
        cluster: {type: boolean}
    Caller:
      type: object
      required: [name, permissions]
      properties:
        name: {type: string}
        permissions: {type: array, items: {$ref: '#/components/schemas/Grant'}}
        expires_at: {type: string, format: date-time}
        per_request: {type: boolean}
