package public

import (
	"errors"
	"testing"

	"mainstem/client"
	"mainstem/httpapi"
)

func TestLabelsPassThroughEachWriteAndRead(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	ctx, title := t.Context(), "Café + ~*;&=%\n"
	w, err := c.NewWriter(ctx, "a", client.WriterOptions{Create: client.CreateOptions{
		Labels: client.LabelsOf(map[string]string{"title": title, "draft": "1"})}})
	must(t, err)
	_, err = c.Append(ctx, "a", []byte("1"), client.AppendOptions{ContentType: "application/json", Labels: "a-b=1&a=2"})
	must(t, errors.Join(err, w.Write(2), w.CloseWithLabels("state=done")))
	_, err = c.SetLabels(ctx, "a", "draft=")
	must(t, err)
	_, _, err = c.Create(ctx, "b", client.CreateOptions{Labels: "state=running"})
	must(t, err)

	head, err := c.Head(ctx, "a")
	found := []client.Info{head}
	must(t, err)
	for info, err := range c.ListLabeled(ctx, "", 1, "state", "title="+title) {
		must(t, err)
		found = append(found, info)
	}
	want := client.LabelsOf(map[string]string{"title": title, "a-b": "1", "a": "2", "state": "done"})
	for _, info := range found {
		if len(found) != 2 || info.Labels != want || info.Labels.Get("title") != title || info.CloseReason != client.ClosedByRequest {
			t.Fatalf("got %+v, want twice the labels %s", found, want)
		}
	}
	if _, err := c.SetLabels(ctx, "a", "a b=1"); !errors.Is(err, client.ErrInvalid) {
		t.Fatalf("got %v for an invalid key", err)
	}
}

func TestAStopWithTheWillIsNoExpiredLease(t *testing.T) {
	c, _ := connect(t, httpapi.Config{}, nil)
	w, err := c.NewWriter(t.Context(), "a", client.WriterOptions{Will: 1})
	must(t, err)
	_, err = c.Append(t.Context(), "a", []byte("1"), client.AppendOptions{ContentType: "application/json", Close: true})
	must(t, err)
	if err := w.Close(); !errors.Is(err, client.ErrClosed) || errors.Is(err, client.ErrLeaseExpired) {
		t.Fatalf("got %v", err)
	}
}
