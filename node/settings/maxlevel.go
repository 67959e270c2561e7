package settings

import (
	"fmt"
	"strconv"

	"mainstem/cluster"
)

const (
	maxLevelKey = "cluster.max_feature_level"
	// maxLevelVariable lacks envPrefix, because 0.3.0 does not start with an unknown key, flag or variable of that prefix.
	// An operator can set this variable before the upgrade, and can leave it on the way back.
	maxLevelVariable = "MAINSTEM_MAX_FEATURE_LEVEL"
)

// maxLevel accepts a feature level that this version can hold.
func maxLevel(field *int) value {
	return value{kind: "number", number: true, set: func(s string) error {
		level, err := strconv.Atoi(s)
		if err != nil {
			return fmt.Errorf("%q is not a feature level; use a whole number, for example 9 for version 0.3.0", s)
		}
		if err := cluster.CheckMaxLevel(level); err != nil {
			return err
		}
		*field = level
		return nil
	}}
}
