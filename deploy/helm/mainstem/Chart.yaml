apiVersion: v2
name: mainstem
description: A clustered, replicated store of append-only streams that speaks the Durable Streams protocol
type: application
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.27.0-0"
keywords: [streams, raft, durable-streams]
