package settings

// layer contains the settings from one source. Later layers override earlier ones.
type layer struct {
	texts    map[string]string    // values by key
	empty    []string             // keys with an empty text, which does not override earlier layers
	name     func(setting) string // name of a setting in this source, for messages
	problems []error              // texts that are not settings
	isFile   bool
	aliases  map[string]setting // by key: the other name under which the setting was found; see replaceAliases
}

// source returns the name under which a setting was found.
func (l layer) source(s setting) string {
	if alias, ok := l.aliases[s.key]; ok {
		s = alias
	}
	return l.name(s)
}
