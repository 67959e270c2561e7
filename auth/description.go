package auth

import (
	"slices"
	"time"

	"mainstem/stream"
)

// Description is the JSON form of a Principal.
type Description struct {
	AccessControl bool      `json:"access_control"`
	Name          string    `json:"name,omitempty"`
	Permissions   []Grant   `json:"permissions"`
	ExpiresAt     time.Time `json:"expires_at,omitzero"`
	PerRequest    bool      `json:"per_request,omitempty"` // see Principal.RequestOnly
}

// Describe returns the description of a client. p is nil without access control.
func Describe(p *Principal) Description {
	if p == nil {
		return Description{Permissions: (&Principal{permissions: onAllStreams(allActions &^ setOf(Admin))}).Grants()}
	}
	return Description{AccessControl: true, Name: p.Name, Permissions: p.Grants(), ExpiresAt: p.expires.UTC(),
		PerRequest: p.requestOnly}
}

// ActionsOn returns the names of the actions that the permissions allow for a stream. It is never nil.
func (d Description) ActionsOn(name stream.Name) []string {
	matches := func(text string) bool {
		p, err := stream.ParseCredentialPattern(text)
		return err == nil && p.Match(name)
	}
	actions := []string{}
	for a, action := range actionNames {
		allows := func(g Grant) bool {
			return slices.Contains(g.Actions, action) && slices.ContainsFunc(g.Streams, matches)
		}
		if Action(a) != Admin && slices.ContainsFunc(d.Permissions, allows) {
			actions = append(actions, action)
		}
	}
	return actions
}
