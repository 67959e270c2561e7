package settings

import (
	"fmt"
	"testing"

	"mainstem/stream"
)

func TestMaxFeatureLevel(t *testing.T) {
	own := fmt.Sprint(stream.FeatureLevel)
	for name, tt := range map[string]struct {
		args, environ []string
		want          int
	}{
		"not set":        {nil, []string{maxLevelVariable + "="}, 0},
		"variable":       {nil, []string{maxLevelVariable + "=14"}, 14},
		"usual variable": {nil, []string{"DS_CLUSTER__MAX_FEATURE_LEVEL=14", maxLevelVariable + "=" + own}, 14},
		"flag":           {[]string{"--max-feature-level=" + own}, []string{maxLevelVariable + "=14"}, stream.FeatureLevel},
	} {
		if l, err := loadServe(t, tt.args, tt.environ); err != nil || l.Cluster.MaxLevel != tt.want {
			t.Errorf("%s: got %d, %v, want %d", name, l.Cluster.MaxLevel, err, tt.want)
		}
	}
	for text, want := range map[string]string{
		"0.7.0": "for example 14", "true": "is not a feature level",
		"0": "the lowest feature level", "12": "upgrade by a full stop", "-9": "which is 14",
		fmt.Sprint(stream.FeatureLevel + 1): "above the feature level of this version, which is " + own,
		"265":                               "above the feature level",
	} {
		_, err := loadServe(t, nil, []string{maxLevelVariable + "=" + text})
		wantError(t, err, maxLevelKey, maxLevelVariable, want)
	}
}
