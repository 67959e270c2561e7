package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"mainstem/stream"
)

func TestOnlySustainedTrafficOfMediumBodiesIsPacked(t *testing.T) {
	for name, c := range map[string]struct{ size, mibPerSecond, seconds, wantMiB int }{
		"at the rate": {4 << 10, 1, 200, 0},
		"burst":       {4 << 10, 30, 2, 0},
		"sustained":   {4 << 10, 10, 21, 210 - 64 - 20},
		"large":       {stream.PackedBytesMin, 1, 1, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &proposer{unpacked: newUnpackedBudget(Config{}.WithDefaults().PackAboveRate)}
			command, packed := stream.Append{Body: stream.Payload{Data: make([]byte, c.size)}}, 0
			for range c.seconds {
				for range c.mibPerSecond << 20 / c.size {
					if p.shouldPack(command, c.size) {
						packed += c.size
					}
				}
				time.Sleep(time.Second)
			}
			if packed != c.wantMiB<<20 {
				t.Errorf("%s: got %d packed bytes, want %d MiB", name, packed, c.wantMiB)
			}
		})
	}
}
