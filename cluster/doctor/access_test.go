package doctor

import "maps"

func accessProblems() map[string]problem {
	set := func(f *fixture, values map[string]string, ids ...string) {
		for _, id := range ids {
			maps.Copy(f.member(id).Settings, values)
		}
	}
	tokens := map[string]string{"auth.jwt.jwks_url": "https://issuer.example/keys", "auth.jwt.audience": "streams"}
	return map[string]problem{
		"member without access control": {func(f *fixture) { set(f, map[string]string{"auth.api_keys_path": ""}, "c") },
			[]string{"critical access settings: c has no access control, unlike a, b", "warning access control: c:"}},
		"same keys at another path": {func(f *fixture) {
			set(f, map[string]string{"auth.api_keys_path": "/etc/keys.toml"}, "c")
		}, nil},
		"other keys": {func(f *fixture) {
			f.member("a").KeyDigests = map[string]string{"API keys": "01"}
			f.member("b").KeyDigests = map[string]string{"API keys": "02"}
		}, []string{"warning access settings: their API keys: checksum 01 on a; checksum 02 on b"}},
		"further method": {func(f *fixture) { set(f, tokens, "b") },
			[]string{"warning access settings: auth.jwt: disabled on a, c; enabled on b"}},
		"other audience": {func(f *fixture) {
			set(f, tokens, "a", "b", "c")
			set(f, map[string]string{"auth.jwt.audience": "other", "auth.jwt.leeway": "30s"}, "c")
		}, []string{"warning access settings: auth.jwt.audience: other on c; streams on a, b"}},
	}
}
