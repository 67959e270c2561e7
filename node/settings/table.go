package settings

import (
	"slices"
	"strings"
)

// The commands that have settings.
const (
	Dev   = "dev"
	Serve = "serve"
)

const (
	dataDirKey         = "storage.data_dir"
	originsKey         = "http.cors_origins"
	signedURLSecretKey = "auth.signed_url.secret"
)

// setting is one row of the table.
type setting struct {
	key     string // section and name, separated by dots; as in durable-streams-server if the meaning is the same
	flag    string // without dashes; "" if there is none
	def     string // default, as text; "" if there is none
	devDef  string // default of `mainstem dev`, if it differs
	command string // the only command with this setting; "" for all
	value   value  // parses the text and stores it in a field of Config
	usage   string // sentences for operators

	// The example in the manual. A row with a default needs neither field, and then gets no example.
	example     string // value, in the form of def
	exampleFile string // TOML that precedes example with the settings that it needs, or else the whole example

	aliasOf    string // key of the setting of which this is another name
	deprecated bool   // The node logs a warning if this name is used.
	secret     bool   // The value is never shown.
}

// defaultFor returns the default for a command.
func (s setting) defaultFor(command string) string {
	if command == Dev && s.devDef != "" {
		return s.devDef
	}
	return s.def
}

// appliesTo reports whether a command has this setting.
func (s setting) appliesTo(command string) bool { return s.command == "" || s.command == command }

// isPath reports whether the value is the path of a file or a directory.
func (s setting) isPath() bool {
	return s.key == dataDirKey || strings.HasSuffix(s.key, "_file") ||
		strings.HasSuffix(s.key, "_path") && s.key != "http.stream_base_path"
}

// table returns all settings. Their values are stored in c.
func table(c *Config) []setting { return append(ownSettings(c), otherNames()...) }

// ownSettings returns the settings with the names that Mainstem uses.
func ownSettings(c *Config) []setting {
	return slices.Concat(serverSettings(c), streamSettings(c), storageSettings(c),
		compactionSettings(c), clusterSettings(c),
		tierSettings(c), raftSettings(c), httpSettings(c),
		connectionSettings(c), tlsSettings(c), proxySettings(c), authSettings(c), forwardAuthSettings(c),
		sizeLimitSettings(c),
		loadLimitSettings(c), webhookSettings(c),
		observabilitySettings(c))
}
