package mutants

var httpMutants = []mutant{
	{
		name:   "expiry by the local clock",
		breaks: "a node with a fast clock returns 404 for a stream that exists",
		edits: []edit{{"httpapi/replica/session.go", "_, err := r.Submit(ctx, stream.Expire{Name: name})",
			"err := error(&stream.Rejection{Code: stream.NotFound})"}},
		caught: []catcher{inUnit("httpapi", "TestExpiryIsNotDecidedByTheLocalClock"),
			inUnit("test/sim", "TestReadsRenewTTLWithSkewedClocks")},
	},
	{
		name:   "204 without a last read",
		breaks: "a long-poll returns up-to-date although there is new data",
		edits:  []edit{{"httpapi/live/poll.go", "return p.readAtTimeout(c.Ctx())", "return nil"}},
		caught: []catcher{inUnit("httpapi", "TestA204AfterTheTimeoutIsCurrent")},
	},
	{
		name:   "old data not marked as stale",
		breaks: "without a leader, a read can return old data with Stream-Up-To-Date",
		edits:  []edit{{"httpapi/replica/session.go", "\ts.stale = true\n", ""}},
		caught: []catcher{inUnit("httpapi", "TestReadsWithoutALeader"), inUnit("test/sim", "TestIsolatedNodeNeverClaimsToBeCurrent")},
	},
	{
		name:   "reads from the middle do not wait",
		breaks: "a node that is behind serves a deleted stream as current",
		edits: []edit{{"httpapi/replica/session.go", "\t// Without a leader, a client that reads a long stream",
			"\tif _, named := q.From.Offset(); named {\n\t\tif c, err := s.readLocal(ctx, q); err == nil && !c.UpToDate() {\n" +
				"\t\t\treturn c, nil\n\t\t}\n\t}\n\t// Without a leader, a client that reads a long stream"}},
		caught: []catcher{inUnit("httpapi", "TestANodeThatIsBehindServesNoDeletedStream")},
	},
	{
		name:   "wrong offset in SSE events",
		breaks: "a live reader that reconnects misses data",
		edits:  []edit{{"httpapi/live/sse_encoding.go", "b = chunk.Next.AppendTo(b)", "b = chunk.Tail.AppendTo(b)"}},
		caught: []catcher{inUnit("httpapi", "TestSSECatchesUpInChunksAndGoesLive")},
	},
	{
		name:   "ticket of another stream accepted",
		breaks: "a shared read returns a stream that a proxy refuses",
		edits:  []edit{{"httpapi/ticket.go", `"\nstream " + string(name)`, `"\nstream "`}},
		caught: []catcher{inUnit("httpapi", "TestAPartNeedsTheTicketOfASingleRead")},
	},
	{
		name:   "parts without an access check",
		breaks: "a user reads the stream of another one with its ticket",
		edits:  []edit{{"httpapi/read_shared.go", "inner.Serve(", "route.Needs = needsCredential\ninner.Serve("}},
		caught: []catcher{inUnit("httpapi", "TestEachPartHasItsOwnAccessCheck")},
	},
	{
		name:   "fast path ignores Transfer-Encoding",
		breaks: "a client can hide a request from a proxy in the body of another request",
		edits:  []edit{{"httpapi/fastpath/request.go", `case "Transfer-Encoding", `, "case "}},
		caught: []catcher{inUnit("httpapi/fastpath", "FuzzParserEqualsNetHTTP")},
	},
	{
		name:   "fast path keeps old headers",
		breaks: "a request gets the credential of the previous request on its connection",
		edits: []edit{{"httpapi/fastpath/request.go", "\tclear(r.header)\n", ""},
			{"httpapi/fastpath/request.go", "len(r.header) == before;", "before < 0;"}},
		caught: []catcher{inUnit("httpapi/fastpath", "FuzzServerEqualsNetHTTP")},
	},
	{
		name:   "fast path keeps the fields of an append",
		breaks: "an append gets the producer or the condition of the previous one on its connection",
		edits:  []edit{{"httpapi/fastpath/request.go", "\tclear(r.fields[:])\n", ""}},
		caught: []catcher{inUnit("httpapi", "TestAllWaysOfAnAppendHaveTheSameResults")},
	},
	{
		name:   "connection keeps a revoked token",
		breaks: "a removed key can append as long as its connection is open",
		edits:  []edit{{"auth/connection.go", "t.revision == revision && ", ""}},
		caught: []catcher{inUnit("httpapi", "TestAnOpenConnectionRefusesACredentialAsSoonAsItEnds")},
	},
	{
		name:   "connection keeps an expired token",
		breaks: "an expired token can append as long as its connection is open",
		edits:  []edit{{"auth/connection.go", "t.now().Before(t.until)", "true"}},
		caught: []catcher{inUnit("auth", "TestAConnectionKeepsATokenOnlyWhileItIsValid")},
	},
}
