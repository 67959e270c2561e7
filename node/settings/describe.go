package settings

// Description is a setting for generators of other files, such as the schema of the Helm chart.
type Description struct {
	Key   string // "a.b[].c" is the key c in each table of the array a.b
	Kind  string // the form of a value, such as "number", "debug|info", or "CIDR,…" for a list
	Usage string
}

// Descriptions returns all settings of the manual, in its order.
func Descriptions() []Description {
	var all []Description
	for _, s := range table(new(Config)) {
		all = append(all, Description{s.key, s.value.kind, s.usage})
		for _, c := range s.value.columns {
			all = append(all, Description{s.key + "[]." + c.name, c.value.kind, c.usage})
		}
	}
	return all
}
