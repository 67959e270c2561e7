package apps

import (
	"io"
	"net/http"
	"syscall"
	"testing"

	"mainstem/test/harness"
)

// driver is the address of driver.mjs.
type driver string

// startDriver loads a module for each target, which is node=ORIGIN or chromium=ORIGIN.
func startDriver(t *testing.T, env []string, module string, targets ...string) driver {
	t.Helper()
	addr := harness.FreeAddr(t)
	p := startWithChromium(t, env, append([]string{"driver.mjs", module, addr}, targets...)...)
	p.waitOutput(t, "the driver is ready")
	return driver(addr)
}

// call runs a function of the module for all targets.
func (d driver) call(t *testing.T, function string) {
	t.Helper()
	res, err := (&http.Client{Timeout: stepTimeout}).Get("http://" + string(d) + "/" + function)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	if body, _ := io.ReadAll(res.Body); res.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s", function, body)
	}
}

// startWithChromium runs a script that imports chromium.mjs.
func startWithChromium(t *testing.T, env []string, args ...string) program {
	t.Helper()
	chromium := harness.NeedChromium(t)
	p := startProgram(t, append(env, "CHROMIUM="+chromium), "node", args...)
	t.Cleanup(func() { // The script closes the browser and removes its profile.
		p.Signal(syscall.SIGTERM)
		p.Wait(stepTimeout)
	})
	return p
}
