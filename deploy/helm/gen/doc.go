// Gen writes the generated files of the Helm chart:
//
//   - values.schema.json, with which Helm rejects unknown and invalid values
//   - README.md, which lists all values
//   - copies of the alerts and of the dashboard, because a chart can only read its own files
//
// The descriptions come from the comments in values.yaml. The schema of the settings below "config"
// comes from the table in package settings.
//
// Gen does not render templates.
package main
