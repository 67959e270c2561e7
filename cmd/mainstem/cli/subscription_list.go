package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
)

// subscriptionSummary is an element of the list of subscriptions.
type subscriptionSummary struct {
	subscriptionHealth
	ID, Type string
	subscriptionPatterns
	Holder  *string
	Workers int `json:"worker_count"`
}

func (s *subscriptionCommands) list(ctx context.Context) error {
	all, err := s.allPages(ctx)
	if err != nil {
		return err
	}
	if s.json {
		return json.NewEncoder(s.out).Encode(map[string]any{"subscriptions": all})
	}
	list := make([]subscriptionSummary, len(all))
	for i, raw := range all {
		if err := json.Unmarshal(raw, &list[i]); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
	}
	if err := printSubscriptions(s.out, list); err != nil {
		return err
	}
	for _, sub := range list {
		for _, problem := range sub.Problems {
			fmt.Fprintf(s.notes, "%s: %s\n", cellText(sub.ID), cellText(problem.Text))
		}
	}
	return nil
}

func printSubscriptions(out io.Writer, list []subscriptionSummary) error {
	w := newTable(out)
	fmt.Fprintln(w, "ID\tPATTERN\tSTATUS\tBACKLOG\tWORKERS")
	for _, sub := range list {
		workers := orDash(sub.Holder) // Workers that use raw wakes are known only while they hold one.
		if sub.Type == "webhook" {
			workers = "webhook"
		} else if sub.Workers > 0 && sub.Holder == nil {
			workers = fmt.Sprint(sub.Workers - sub.AbsentWorkers)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", cellText(sub.ID), sub.patternText(), sub.state(), sub.backlog(), workers)
	}
	return w.Flush()
}

func (s *subscriptionCommands) allPages(ctx context.Context) ([]json.RawMessage, error) {
	all := []json.RawMessage{}
	for after := ""; ; {
		body, err := s.request(ctx, http.MethodGet, s.basePath+"/__ds/subscriptions?after="+after, nil)
		if err != nil {
			return nil, err
		}
		var page struct {
			Subscriptions []json.RawMessage
			Next          string
		}
		if err := json.Unmarshal(body, &page); err != nil {
			return nil, fmt.Errorf("decode the response: %w", err)
		}
		all = append(all, page.Subscriptions...)
		if after = page.Next; after == "" {
			return all, nil
		}
	}
}
