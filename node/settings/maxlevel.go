package settings

import (
	"fmt"
	"strconv"

	"mainstem/cluster"
	"mainstem/stream"
)

const (
	maxLevelKey = "cluster.max_feature_level"
	// maxLevelVariable is the name that the manual teaches for a hold. To ignore it would make an upgrade final.
	maxLevelVariable = "MAINSTEM_MAX_FEATURE_LEVEL"
)

// maxLevel accepts a feature level that this version can hold.
func maxLevel(field *int) value {
	return value{kind: "number", number: true, set: func(s string) error {
		level, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("%q is not a feature level; use a whole number, for example %d", s, stream.OldestPeerFeatureLevel)
		}
		if err := cluster.CheckMaxLevel(level); err != nil {
			return err
		}
		*field = level
		return nil
	}}
}
