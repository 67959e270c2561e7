package harness

import (
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
)

// Ctrl-C ends a test process without the cleanups of its tests, and does not reach other process groups.
var interrupt struct {
	sync.Mutex
	cleanups []func()
}

// onInterrupt registers a function that runs after Ctrl-C, also if its test has ended. The last one runs first.
func onInterrupt(cleanup func()) {
	interrupt.Lock()
	defer interrupt.Unlock()
	interrupt.cleanups = append(interrupt.cleanups, cleanup)
	if len(interrupt.cleanups) > 1 || signal.Ignored(syscall.SIGINT) {
		return
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGINT)
	go func() {
		<-signals
		interrupt.Lock() // The tests still run, and must start nothing more.
		for _, cleanup := range slices.Backward(interrupt.cleanups) {
			cleanup()
		}
		os.Exit(128 + int(syscall.SIGINT))
	}()
}
