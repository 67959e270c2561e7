package main

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestRepairTimeSaysWhatItHasDone(t *testing.T) {
	_, base := dev(t)
	ahead := intercepted(t, base, func(w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		fmt.Fprint(w, `{"done":true,"set_back_seconds":3600.2}`)
	})
	for url, want := range map[string]string{base: "changed nothing", ahead: "back by 1h0m0s"} {
		if out := works(t, url, "", "", "cluster", "repair-time", "--url", url); !strings.Contains(out, want) {
			t.Errorf("got %q, want %q", out, want)
		}
	}
}
