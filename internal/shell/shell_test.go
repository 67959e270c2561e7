package shell

import (
	"os/exec"
	"testing"
)

func TestAShellReadsEachArgumentUnchanged(t *testing.T) {
	for _, text := range []string{"orders/1", "", "a b", "it's", "$HOME", "a;b&c", "(a)", "*", "~", "!a", "=a", "#a", "`id`", `a\"b`, "a\nb", "é"} {
		got, err := exec.Command("sh", "-c", Command("printf '[%s]'", text)).Output()
		if want := "[" + text + "]"; err != nil || string(got) != want {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	}
}

func TestAnArgumentCannotBecomeAFlag(t *testing.T) {
	if got, want := Command("skip --quiet", "mailer", "--all"), "skip --quiet -- mailer --all"; got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
}
