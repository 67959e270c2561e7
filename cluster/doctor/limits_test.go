package doctor

func limitProblems() map[string]problem {
	set := func(key string, values ...string) func(*fixture) {
		return func(f *fixture) {
			for i, value := range values {
				f.member([]string{"a", "b", "c"}[i]).Settings[key] = value
			}
		}
	}
	return map[string]problem{
		"other limit": {set("limits.max_total_bytes", "1GiB", "", "1GiB"),
			[]string{"warning limits: limits.max_total_bytes: 0 on b; 1GiB on a, c"}},
		"other timeout": {set("server.read_body_timeout", "1m", "1m", "5s"),
			[]string{"warning limits: server.read_body_timeout: 1m on a, b; 5s on c"}},
		"missing quota": {set("streams.quotas", "q", "q", ""),
			[]string{"warning limits: streams.quotas: (none) on c; q on a, b"}},
		"no limit in two forms":           {set("limits.max_total_bytes", "0", "", ""), nil},
		"limit that an old version lacks": {set("limits.max_streams", "5", "5"), nil},
		"larger read replica": {func(f *fixture) {
			set("limits.max_live_readers", "10", "10", "20")(f)
			set("limits.max_body_bytes", "1MiB", "1MiB", "2MiB")(f)
			set("cluster.read_replica", "false", "false", "true")(f)
		}, []string{"warning limits: limits.max_body_bytes: 1MiB on a, b; 2MiB on c"}},
	}
}
