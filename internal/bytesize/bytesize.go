// Package bytesize parses and formats sizes with units, as operators write them in settings, flags and key files.
package bytesize

import (
	"cmp"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
)

type sizeUnit struct {
	name  string
	bytes int64
}

// sizeUnits returns the units of sizes, with binary units first.
func sizeUnits() []sizeUnit {
	return []sizeUnit{
		{"KiB", 1 << 10}, {"MiB", 1 << 20}, {"GiB", 1 << 30}, {"TiB", 1 << 40},
		{"Ki", 1 << 10}, {"Mi", 1 << 20}, {"Gi", 1 << 30}, {"Ti", 1 << 40},
		{"K", 1 << 10}, {"M", 1 << 20}, {"G", 1 << 30}, {"T", 1 << 40},
		{"KB", 1e3}, {"MB", 1e6}, {"GB", 1e9}, {"TB", 1e12}, {"B", 1},
	}
}

var sizeForm = regexp.MustCompile(`^([+-]?(?:[0-9]+\.?[0-9]*|\.[0-9]+)) *([A-Za-z]*)$`)

// Parse returns the number of bytes in a text such as 4096, 64KiB, 10mb or 1.5G. 1G is short for 1GiB. It
// rounds a fraction of a larger unit down to whole bytes.
func Parse(s string) (int64, error) {
	if m := sizeForm.FindStringSubmatch(strings.TrimSpace(s)); m != nil {
		units := sizeUnits()
		i := slices.IndexFunc(units, func(u sizeUnit) bool { return strings.EqualFold(u.name, cmp.Or(m[2], "B")) })
		// Without a unit, 1.000 can mean a thousand.
		if n, ok := new(big.Rat).SetString(m[1]); ok && i >= 0 && (units[i].bytes > 1 || !strings.Contains(m[1], ".")) {
			n.Mul(n, big.NewRat(units[i].bytes, 1))
			if whole := new(big.Int).Quo(n.Num(), n.Denom()); whole.IsInt64() && whole.Sign() == n.Sign() {
				return whole.Int64(), nil
			}
		}
	}
	return 0, fmt.Errorf("%q is not a size such as 4096, 64KiB or 1.5GiB", s)
}

// Format returns a text with the largest binary unit that needs no fraction.
func Format(n int64) string {
	for _, u := range slices.Backward(sizeUnits()[:4]) {
		if n >= u.bytes && n%u.bytes == 0 {
			return fmt.Sprintf("%d%s", n/u.bytes, u.name)
		}
	}
	return fmt.Sprintf("%d bytes", n)
}
