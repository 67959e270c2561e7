package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"

	"mainstem/client"
	"mainstem/embed"
	"mainstem/test/applications/scenario"
)

// serve starts the server, and returns a client for it.
func serve() (c *client.Client, stop func()) {
	streams := scenario.Value(embed.Open(embed.Config{Dir: "notes"}))
	routes := http.NewServeMux()
	routes.Handle("/v1/stream/", streams)
	routes.Handle("/v1/streams", streams)
	server := httptest.NewServer(routes)
	c = scenario.Value(client.New(client.Config{URL: server.URL + "/v1/stream"}))
	return c, func() {
		c.Close()
		server.Close()
		scenario.Must(streams.Close())
	}
}

func follow(ctx context.Context, c *client.Client, name string) (text string) {
	for word, err := range client.Messages[string](c.FollowSSE(ctx, name, client.Start)) {
		text += scenario.Value(word, err)
	}
	return text
}

// checkNotes serves the notes of a team from this process with the package embed. Many tabs follow each note.
func checkNotes() {
	ctx := context.Background()
	c, stop := serve()
	var tabs sync.WaitGroup
	var writers []*client.Writer
	shown := make([]string, 200)
	for note := range 50 {
		name := fmt.Sprintf("teams/red/notes/%02d", note)
		create := client.CreateOptions{Labels: client.LabelsOf(map[string]string{"title": "Plan"})}
		writers = append(writers, scenario.Value(c.NewWriter(ctx, name, client.WriterOptions{Create: create})))
		for tab := range 4 {
			tabs.Go(func() { shown[4*note+tab] = follow(ctx, c, name) })
		}
	}
	for _, w := range writers {
		scenario.Must(w.Write("Hello"))
		scenario.Must(w.Write(" team"))
		scenario.Must(w.Close())
	}
	tabs.Wait()
	scenario.Check("200 tabs get their notes", slices.Compact(shown), []string{"Hello team"})
	stop()

	c, stop = serve()
	defer stop()
	scenario.Check("a note survives a restart", follow(ctx, c, "teams/red/notes/49"), "Hello team")
	titles := map[string]int{}
	for info, err := range c.List(ctx, "teams/red/", 20) {
		titles[scenario.Value(info, err).Labels.Get("title")]++
	}
	scenario.Check("the list has all titles", titles, map[string]int{"Plan": 50})
}
