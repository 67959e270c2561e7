package settings

import (
	"reflect"
	"strings"
	"testing"

	"mainstem/auth"
)

func TestGrantsInTheJSONOfTheChart(t *testing.T) {
	got, err := load(t, Serve, []string{"--data-dir=d", "--node-id=n", "--auth-jwt-key=public.pem"}, []string{
		`DS_AUTH__JWT__GRANTS=[{"scopes":["read","append"],"streams":["users/{sub}/**"]},{"scopes":"read","streams":"/a/{org}"}]`})
	want := []auth.JWTGrant{
		{Streams: []string{"users/{sub}/**"}, Scopes: []string{"read", "append"}},
		{Streams: []string{"/a/{org}"}, Scopes: []string{"read"}},
	}
	if err != nil || !reflect.DeepEqual(got.Auth.JWTs.Grants, want) {
		t.Fatalf("got %v, %v, want %v", got.Auth.JWTs.Grants, err, want)
	}
	if notes := strings.Join(got.Notes, "\n"); strings.Count(notes, "auth.jwt.grants") != 1 || !strings.Contains(notes, "table 2") {
		t.Fatalf("got the notes %q, want one about the slash in table 2", notes)
	}
}
