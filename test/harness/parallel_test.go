package harness

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestATestWaitsForAFreeSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		lock := func() *os.File {
			slot, err := Busy.lockSlot(dir)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { slot.Close() })
			return slot
		}
		var last *os.File
		for range Busy.slots() {
			last = lock()
		}
		start := time.Now()
		time.AfterFunc(time.Minute, func() { last.Close() })
		lock()
		if waited := time.Since(start); waited < time.Minute {
			t.Fatalf("got a slot after %v, want it after the minute in which all were occupied", waited)
		}
	})
}

func TestAFreeAddressIsReserved(t *testing.T) {
	addr := FreeAddr(t)
	if !isFree(addr) {
		t.Fatalf("%s is in use", addr)
	}
	port := int(netip.MustParseAddrPort(addr).Port())
	if c, err := net.ListenPacket("udp", fmt.Sprint("127.0.0.1:", port+portCount)); err == nil {
		c.Close()
		t.Fatalf("another process could reserve %s", addr)
	}
}
