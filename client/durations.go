package client

import (
	"fmt"
	"strconv"
	"time"
)

// checkUnit refuses an option such as Timeout: 30. It compiles, but means 30 nanoseconds.
func checkUnit(option string, d time.Duration) error {
	if d <= 0 || d >= time.Millisecond {
		return nil
	}
	return fmt.Errorf("%s is %v, because a time.Duration counts nanoseconds; add a unit, as in %d * time.Second: %w",
		option, d, int64(d), ErrInvalid)
}

// checkSeconds refuses an option that the protocol cannot express. Rounding a lifetime down would delete data early.
func checkSeconds(option string, d time.Duration) error {
	if err := checkUnit(option, d); err != nil {
		return err
	}
	if d < 0 || d%time.Second != 0 {
		return fmt.Errorf("%s is %v; use a positive whole number of seconds: %w", option, d, ErrInvalid)
	}
	return nil
}

func seconds(d time.Duration) string { return strconv.FormatInt(int64(d/time.Second), 10) }
