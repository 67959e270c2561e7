package deploy

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
)

const ownTokens = "cluster: {joinToken: {existingSecret: own}, adminToken: {existingSecret: own}}\n"

func TestOwnTokensMakeRenderingRepeatable(t *testing.T) {
	if again, err := tryRender(t, ownTokens); err != nil || again != render(t, ownTokens) {
		t.Errorf("two renderings differ; error: %v", err)
	}
}

// helm upgrade --reuse-values does not add the defaults of new values.
func TestMissingValuesGetTheirDefaults(t *testing.T) {
	const missing = "podSecurityContext: null\nsecurityContext: null\nupdateStrategy: null\nmaintenance: null"
	got := renderByName(t, ownTokens+missing)
	for name, want := range renderByName(t, ownTokens) {
		if !reflect.DeepEqual(got[name], want) {
			t.Errorf("%s: got %v, want %v", name, got[name]["spec"], want["spec"])
		}
	}
}

func TestValuesChangeObjects(t *testing.T) {
	const (
		set, test   = "StatefulSet mainstem", "Pod mainstem-test"
		keys        = "auth: {existingSecret: s, apiKeys: k}\n"
		openShift   = "podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}"
		maintenance = `{maintenance: true, updateStrategy: {type: OnDelete}, networkPolicy: {egress: []},
  backup: {location: "s3://b", existingSecret: bucket}, extraEnv: [{name: AWS_ACCESS_KEY_ID, value: of-the-nodes}]}`
	)
	for name, c := range map[string]struct{ values, object, with, without string }{
		"no IDs for nodes":      {openShift, set, "runAsNonRoot:true", "65532"},
		"no IDs for jobs":       {openShift, test, "runAsNonRoot:true", "65532"},
		"container context":     {"securityContext: {runAsUser: 7}", set, "runAsNonRoot:true runAsUser:7", ""},
		"manual updates":        {"updateStrategy: {type: OnDelete}", set, "type:OnDelete", "partition"},
		"staged updates":        {"updateStrategy: {rollingUpdate: {partition: 2}}", set, "partition:2] type:RollingUpdate", ""},
		"finalized upgrade":     {"config: {cluster: {max_feature_level: null}}", set, "replicas:3", "MAX_FEATURE_LEVEL"},
		"parent's values":       {"{enabled: true, global: {a: b}}", set, "replicas:3", ""},
		"generated admin token": {"", "Secret mainstem-admin", "immutable:true", ""},
		"test keeps its logs":   {"auth: {existingSecret: s, apiKey: k}", test, "Bearer $(API_KEY)", "hook-succeeded"},
		"test without a key":    {keys, test, "health --ready", "bench"},
		"test with a key":       {keys + "tests: {authSecret: a}", test, "bench append", "health"},
		"idle pods":             {maintenance, set, "args:[cluster status", "Probe"},
		"idle pods roll out":    {maintenance, set, "partition:0", "OnDelete"},
		"restore credentials":   {maintenance, set, "secretRef:map[name:bucket]", "of-the-nodes"},
		"restore egress":        {maintenance, "NetworkPolicy mainstem", " map[]] ingress:", ""},
		"suspended backups":     {maintenance, "CronJob mainstem-backup", "suspend:true", ""},
	} {
		got := fmt.Sprint(map[string]any(renderByName(t, c.values)[c.object]))
		if !strings.Contains(got, c.with) || c.without != "" && strings.Contains(got, c.without) {
			t.Errorf("%s: got %s, want it with %q and without %q", name, got, c.with, c.without)
		}
	}
}
