package main

import (
	"os"
	"testing"
)

// TestMain keeps commands without keys away from the metadata service of the machine.
func TestMain(m *testing.M) {
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
	m.Run()
}
