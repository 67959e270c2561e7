package cli

import (
	"cmp"
	"errors"
	"slices"
	"strconv"

	"github.com/spf13/pflag"
)

// largest keeps the n largest rows of a listing in memory for 2n rows. The zero value is disabled.
type largest[T any] struct {
	n    int
	size func(T) uint64
	rows []T
}

func (l *largest[T]) addFlag(f *pflag.FlagSet, usage string) {
	f.Func("largest", usage, func(text string) (err error) {
		if l.n, err = strconv.Atoi(text); err != nil || l.n < 1 {
			return errors.New("use a positive number of rows, such as 20")
		}
		return nil
	})
}

func (l *largest[T]) add(row T) {
	l.rows = append(l.rows, row)
	if len(l.rows)/2 >= l.n {
		l.sorted()
	}
}

// sorted returns the n largest rows, largest first. Rows of equal size keep the order of the listing.
func (l *largest[T]) sorted() []T {
	slices.SortStableFunc(l.rows, func(a, b T) int { return cmp.Compare(l.size(b), l.size(a)) })
	l.rows = l.rows[:min(len(l.rows), l.n)]
	return l.rows
}
