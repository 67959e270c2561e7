package harness

import "flag"

var speed bool

func init() {
	const usage = "like -soak, and also check the limits of speed, which only a quiet machine keeps"
	flag.BoolFunc("speed", usage, func(value string) error {
		speed = value == "true"
		return flag.Set("soak", value)
	})
}

// Speed reports whether the flag -speed is set. Add each test that calls it to bench-limits in the Makefile.
func Speed() bool { return speed }
