package previous

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
)

// The numbers of concurrent requests with 1 MiB each. Both exceed what one client can hold in the memory of the node.
const uploads, downloads = 24, 64

// smallContainer gives a node the defaults of a container with 256 MiB. It needs no root.
var smallContainer = []string{"GOMEMLIMIT=218MiB"}

func loadOfBackend(s *session) {
	s.env = smallContainer
	s.serveWithAccessControl()
	s.token = jwt(backendClaims)
	load(s, "a backend")
}

func loadOfUser(s *session) {
	s.env = smallContainer
	s.serveWithAccessControl()
	s.token = jwt(userClaims)
	load(s, "a user")
}

func loadOfAnonymous(s *session) {
	s.env = smallContainer
	s.serve()
	load(s, "an anonymous client")
}

// load uploads and downloads files, as the only client of the node.
func load(s *session, client string) {
	file := prose(1 << 20)
	for i := range uploads {
		s.prepare(fmt.Sprint("PUT users/ann/up/", i), asText, "")
	}
	s.atOnce("appends of 1 MiB by "+client, uploads, func(i int) response {
		return s.fetch(fmt.Sprint("POST users/ann/up/", i), asText, file)
	})
	for i := range downloads { // Readers of one stream would share their memory and their work.
		s.prepare(fmt.Sprint("PUT users/ann/down/", i), asText, file)
	}
	s.atOnce("compressed reads of 1 MiB by "+client, downloads, func(i int) response {
		return s.fetch(fmt.Sprint("GET users/ann/down/", i), "Accept-Encoding: gzip", "")
	})
}

// atOnce sends concurrent requests, and notes each distinct result once. Chance decides which requests a program refuses,
// so refusals of the previous release are no part of its transcript. Each refusal of the current one is a difference.
func (s *session) atOnce(step string, count int, request func(int) response) {
	responses := make([]response, count)
	var requests sync.WaitGroup
	for i := range responses {
		requests.Go(func() { responses[i] = request(i) })
	}
	requests.Wait()
	var lines []string
	for _, r := range responses {
		switch {
		case r.err == nil && r.Status < 300:
			// A node that is short of memory can send the same data without compression.
			lines = append(append(lines, fmt.Sprint("served with status ", r.Status)), r.contentLines()...)
		case s.isPrevious:
		case r.err != nil:
			lines = append(lines, r.lines()...)
		default:
			lines = append(lines, fmt.Sprint("refused with status ", r.Status))
		}
	}
	slices.Sort(lines)
	s.note(step, slices.Compact(lines))
}

// prose returns a fixed text that compresses like a real one.
func prose(size int) string {
	random := rand.New(rand.NewPCG(1, 2))
	var text strings.Builder
	for text.Len() < size {
		fmt.Fprintf(&text, "word%d ", random.IntN(5000))
	}
	return text.String()[:size]
}
