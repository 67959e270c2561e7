package auth

import (
	"errors"
	"fmt"
	"strings"
)

// Action is what a request does with a stream or with the cluster.
type Action uint8

const (
	Read Action = iota + 1
	Append
	// Close has no scope of its own. The scope append includes it, but neither the scope append-only nor the
	// permission write of a token for one stream does.
	Close
	Create
	Delete
	// Admin covers everything that does not belong to one stream: the cluster, listings of
	// subscriptions, profiles.
	Admin
	// Subscribe is separate from Read, because a subscription outlives the credential and uses
	// resources of the cluster until it is deleted.
	Subscribe
)

var actionNames = [...]string{
	Read: "read", Append: "append", Close: "close", Create: "create", Delete: "delete", Admin: "admin",
	Subscribe: "subscribe",
}

func (a Action) String() string {
	if int(a) < len(actionNames) && actionNames[a] != "" {
		return actionNames[a]
	}
	return fmt.Sprintf("action %d", uint8(a))
}

// Scope returns the name of the scope that permits the action.
func (a Action) Scope() string {
	if a == Close {
		return Append.String()
	}
	return a.String()
}

// actionSet is a bit set of actions.
type actionSet uint8

func setOf(list ...Action) (s actionSet) {
	for _, a := range list {
		s |= 1 << a
	}
	return s
}

func (s actionSet) has(a Action) bool { return s&(1<<a) != 0 }

var allActions = setOf(Read, Append, Close, Create, Delete, Admin, Subscribe)

// ScopeNames lists the scopes of API keys and JWTs, for messages.
const ScopeNames = "read, append, append-only, create, delete, subscribe, admin"

// scopeActions has the actions of each scope. A new scope needs an unusual name. Existing JWTs can carry a common one,
// such as write, for another application, and must not gain rights from it.
var scopeActions = map[string]actionSet{
	"read": setOf(Read), "append": setOf(Append, Close), "append-only": setOf(Append), "create": setOf(Create),
	"delete": setOf(Delete), "subscribe": setOf(Subscribe), "admin": allActions,
}

// parseScopes parses the scopes of an API key.
func parseScopes(scopes []string) (actionSet, error) {
	var s actionSet
	for _, scope := range scopes {
		actions, known := scopeActions[scope]
		if !known {
			return 0, fmt.Errorf("scope %q is unknown; use %s", scope, ScopeNames)
		}
		s |= actions
	}
	if s == 0 {
		return 0, fmt.Errorf("no scope is given; use at least one of %s", ScopeNames)
	}
	return s, nil
}

// parseStreamPermissions parses the permissions of a token for one stream. Such a token cannot
// create, close or delete the stream.
func parseStreamPermissions(words []string) (actionSet, error) {
	var s actionSet
	for _, word := range words {
		switch strings.ToLower(word) {
		case "read":
			s |= setOf(Read)
		case "write":
			s |= setOf(Append)
		default:
			return 0, fmt.Errorf("has the unknown permission %q; use read or write", word)
		}
	}
	if s == 0 {
		return 0, errors.New("has no permissions; use read or write")
	}
	return s, nil
}
