package httpapi_test

import (
	"fmt"
	"testing"

	"mainstem/httpapi"
)

func temporaryID(number int) string { return fmt.Sprintf("temp~%016d", number) }

func temporary(number, epoch, seq int) []string {
	return []string{"Producer-Id", temporaryID(number), "Producer-Epoch", fmt.Sprint(epoch), "Producer-Seq", fmt.Sprint(seq)}
}

func TestATemporaryProducerNeedsNoRoomInAQuota(t *testing.T) {
	const quota = 4096
	n := newNode(t)
	write := textWriter(n.serve(httpapi.Config{Quotas: []httpapi.FolderQuota{{Folders: "*/", BytesMax: quota}}}))
	write("PUT", "bob/a", 0).want(t, 201)
	write("POST", "bob/a", 1, temporary(1, 0, 1)...).want(t, 400)
	used, err := n.database().FolderUsage("bob")
	if err != nil {
		t.Fatal(err)
	}
	room := quota - int(used.Bytes)
	first := write("POST", "bob/a", room-1, temporary(1, 1, 0)...)
	write("POST", "bob/a", 1, temporary(2, 0, 0)...).want(t, 200)
	wantQuotaExceeded(t, write("POST", "bob/a", 1, temporary(1, 2, 0)...), "bob/")

	retry := write("POST", "bob/a", room-1, temporary(1, 1, 0)...)
	retry.want(t, 200)
	if got, want := retry.header.Get("Stream-Next-Offset"), first.header.Get("Stream-Next-Offset"); got != want {
		t.Fatalf("the retry ends at %q, want %q", got, want)
	}
	write("POST", "bob/a", 1, temporary(1, 0, 0)...).want(t, 403)
}

func TestTemporaryProducersShareTheTicketOfAStream(t *testing.T) {
	n, _ := openParts(t, "a", "b")
	s := serveSharing(n, httpapi.Config{})
	r := textWriter(s)("POST", "a", 1, append(temporary(1, 0, 0), "Stream-Ticket", "new")...)
	p := part{"stream": "a", "ticket": r.header.Get("Stream-Ticket"), "producer_id": temporaryID(2), "producer_epoch": 0,
		"producer_seq": 0, "content_type": "text/plain", "body": "y"}
	got := share(t, s, []part{p, p, partWith(p, "producer_id", "p"), partWith(p, "stream", "b")})
	wantResults(t, got, "200", "200", "403 TICKET_INVALID", "403 TICKET_INVALID")
	if got := do(s, "GET", base+"a", "").text(); got != "axy" {
		t.Fatalf("got %q, want one append of each producer", got)
	}
}
