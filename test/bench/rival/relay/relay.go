// Relay serves Redis streams as server-sent events, for the benchmarks: relay ADDRESS REDIS_ADDRESS.
//
// It does the least that a browser needs, so that Redis is measured at its best. It has no access control, no limits
// and no heartbeats. The path of a request is the key. Each entry has one field, whose name becomes that of the event.
package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
)

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: relay ADDRESS REDIS_ADDRESS")
	}
	log.Fatal(http.ListenAndServe(os.Args[1], http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := relay(w, r, os.Args[2]); r.Context().Err() == nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
		}
	})))
}

// relay sends the entries of a stream until an error occurs or the reader leaves.
func relay(w http.ResponseWriter, r *http.Request, address string) error {
	redis, err := net.Dial("tcp", address) // A blocking read occupies its connection.
	if err != nil {
		return err
	}
	context.AfterFunc(r.Context(), func() { redis.Close() })
	w.Header().Set("Content-Type", "text/event-stream")
	replies, last := bufio.NewReader(redis), cmp.Or(r.Header.Get("Last-Event-ID"), "0")
	for {
		if err := http.NewResponseController(w).Flush(); err != nil {
			return err
		}
		if _, err := fmt.Fprintf(redis, "XREAD BLOCK 0 STREAMS %q %q\r\n", r.URL.Path, last); err != nil {
			return err
		}
		texts, err := readTexts(replies)
		if err != nil {
			return err
		}
		// The key is followed by the ID, the field and the value of each entry.
		for rest := texts[1:]; len(rest) >= 3; rest = rest[3:] {
			last = rest[0]
			fmt.Fprintf(w, "id: %s\nevent: %s\ndata: %s\n\n", last, rest[1], rest[2])
		}
	}
}

// readTexts reads one reply of nested arrays, and returns its strings in their order.
func readTexts(replies *bufio.Reader) (texts []string, err error) {
	for missing := 1; missing > 0; missing-- {
		line, err := replies.ReadString('\n')
		if err != nil {
			return nil, err
		}
		size, err := strconv.Atoi(strings.TrimSpace(line[1:]))
		if err != nil || size < 0 {
			return nil, fmt.Errorf("unexpected reply %q", line)
		}
		if line[0] == '*' {
			missing += size
			continue
		}
		text := make([]byte, size+len("\r\n"))
		if _, err := io.ReadFull(replies, text); err != nil {
			return nil, err
		}
		texts = append(texts, string(text[:size]))
	}
	return texts, nil
}
