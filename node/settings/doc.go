// Package settings defines the settings of a node in one table. It reads them from files,
// environment variables and flags, checks them, and stores them in the Config structs of the
// packages that use them.
//
// To add a setting, add a row to the table and a field to the Config struct of the package that
// uses it. The flag, the environment variable, the help and docs/configuration.md come from the
// row, so they cannot contradict each other. A row without a default needs an example for the manual.
//
// A row points to its field, so no code copies values between structs. This package therefore imports
// the packages that use settings, and none of them imports it. Each command that imports it contains the
// code of a node, which the program has anyway. Loaded.derive sets the fields that depend on several
// settings. Tests check that each flag and variable sets only its own field, and that each type rejects
// invalid values.
//
// An unknown variable that begins with DS_ is an error, because it would silently have no effect. Struct
// tags would need less code than the table, but cannot express the rules of a setting well. viper uses
// global state and changes the case of keys.
//
// The package starts nothing, and opens no files except those that contain settings.
package settings
