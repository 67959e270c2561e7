package openapi

import (
	"slices"
	"strings"
)

// checkForGenerators rejects valid constructs that break the clients of OpenAPI Generator.
func (n *node) checkForGenerators() {
	if strings.Contains(n.call("getOpenAPI", 200).body, `"content":{"*/*"`) {
		n.t.Error("a body begins with the media type */*, so generated clients treat its JSON as a file")
	}
	for _, name := range n.at("webhooks").keys() {
		for _, tag := range n.at("webhooks", name, "post", "tags").elements() {
			for id, op := range n.operations {
				if slices.ContainsFunc(op.at("tags").elements(), func(p part) bool { return p.text() == tag.text() }) {
					n.t.Errorf("generated clients lose %s, because it shares its tag with the webhook %s", id, name)
				}
			}
		}
	}
	n.walk(func(p part) {
		for _, option := range append(p.at("anyOf").elements(), p.at("oneOf").elements()...) {
			if option.at("type").text() == "array" {
				n.t.Errorf("%s is an array in a union, so the generated Java does not compile", option.place)
			}
		}
	})
}
