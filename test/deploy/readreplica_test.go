package deploy

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

func renderByName(t *testing.T, values string) map[string]object {
	t.Helper()
	objects := map[string]object{}
	for _, o := range parse(t, render(t, values)) {
		objects[o.String()] = o
	}
	return objects
}

func TestChartAddsReadReplicasWithoutChangingTheVoters(t *testing.T) {
	without, with := renderByName(t, "{}"), renderByName(t, "readReplicas: {count: 2}")
	for _, name := range []string{"StatefulSet mainstem", "Service mainstem", "Service mainstem-peers",
		"PodDisruptionBudget mainstem"} {
		if with[name] == nil || !reflect.DeepEqual(with[name], without[name]) {
			t.Errorf("read replicas change %s", name)
		}
	}
	set := with["StatefulSet mainstem-read"]
	if set.at("spec", "replicas") != 2 || without["StatefulSet mainstem-read"] != nil {
		t.Fatalf("got the StatefulSet %v", map[string]any(set))
	}
	checkPod(t, set)
	for _, address := range []string{"mainstem-0.mainstem-peers.", "$(POD_NAME).mainstem-read-peers."} {
		if !strings.Contains(fmt.Sprint(set["spec"]), address) {
			t.Errorf("the read replicas do not use the address %s", address)
		}
	}
	for service, want := range map[string]bool{"mainstem": false, "mainstem-read": true, "mainstem-read-peers": true} {
		selects := true
		for label, value := range with["Service "+service].at("spec", "selector").(map[string]any) {
			selects = selects && set.at("spec", "template", "metadata", "labels", label) == value
		}
		if selects != want {
			t.Errorf("the Service %s selects the read replicas: got %v, want %v", service, selects, want)
		}
	}
	routed := renderByName(t, validValues["read replicas"])
	for name, want := range map[string]string{
		"PodDisruptionBudget mainstem-read": "maxUnavailable:1 ",
		"StatefulSet mainstem-read":         "name:DS_CLUSTER__READ_REPLICA value:true",
		"NetworkPolicy mainstem":            "values:[node read-replica]",
		"Job mainstem-decommission":         "--read-replicas --prefix mainstem-read- --to 2",
		"Ingress mainstem":                  "host:read.example.com http:map[paths:[map[backend:map[service:map[name:mainstem-read ",
	} {
		if got := fmt.Sprint(routed[name]["spec"]); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q in it", name, got, want)
		}
	}
}
