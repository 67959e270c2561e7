package main

import (
	"os"
	"testing"
)

// asProgram is the variable with which the binary of the tests is the program.
const asProgram = "RUN_AS_MAINSTEM"

// TestMain keeps commands without keys away from the metadata service of the machine.
func TestMain(m *testing.M) {
	if err := os.Setenv("AWS_EC2_METADATA_DISABLED", "true"); err != nil {
		panic(err)
	}
	if os.Getenv(asProgram) != "" {
		main()
	}
	m.Run()
}
