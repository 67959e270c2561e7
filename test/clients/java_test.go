package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"mainstem/test/harness"
	"mainstem/test/tiers"
)

const (
	javaTimeout   = 3 * time.Minute
	javaClassPath = ".:client/target/classes:client/target/lib/*"
	javaOptions   = "JAVA_TOOL_OPTIONS=-XX:TieredStopAtLevel=1 -XX:+UseSerialGC" // Short runs gain nothing from the full JIT.
)

// TestGeneratedClients runs the scripts and the Java code of other-languages.md. Maven downloads the generator.
func TestGeneratedClients(t *testing.T) {
	tiers.Require(t, tiers.Release)
	harness.Parallel(t, harness.Busy)
	harness.Need(t, "javac")
	harness.Need(t, "mvn")
	dir := t.TempDir()
	page := textOf(t, filepath.Join(harness.Root(t), "docs/guides/other-languages.md"))
	for _, block := range regexp.MustCompile("(?s)```\\w+ file=(\\S+)\n(.*?)```").FindAllStringSubmatch(page, -1) {
		if err := os.WriteFile(filepath.Join(dir, block[1]), []byte(block[2]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	url := harness.StartCluster(t, 1).Leader().URL()
	harness.Output(t, dir, "env", javaOptions, "DS_URL="+url, "sh", "-e", "generate.sh")
	harness.Output(t, dir, "env", javaOptions, "javac", "-cp", javaClassPath, "SendParcel.java", "LabelWorker.java")

	for language, file := range map[string]string{
		"csharp": "src/Org.OpenAPITools/Api/SubscriptionsApi.cs",
		"php":    "lib/Api/SubscriptionsApi.php",
	} {
		harness.Output(t, dir, "env", javaOptions, "java", "-jar", "openapi-generator-cli.jar", "generate",
			"-i", url+"/v1/openapi.json", "-g", language, "-o", language)
		if !strings.Contains(strings.ToLower(textOf(t, filepath.Join(dir, language, file))), "fetchmessages") {
			t.Errorf("the %s client has no fetch request", language)
		}
	}
	t.Run("batches with messages", func(t *testing.T) {
		c, key := startWithAPIKey(t, 3, "create,append,read,admin")
		checkJavaWorker(t, dir, c, key)
	})
	t.Run("batches with offsets", func(t *testing.T) { checkJavaWorker(t, dir, harness.StartCluster(t, 3), "unused") })
}

// checkJavaWorker kills the leader, to which the worker is connected, while a stream is stuck inside an append.
func checkJavaWorker(t *testing.T, dir string, c *harness.Cluster, key string) {
	const subscription, name = "__ds/subscriptions/labels", "parcels/a%20b%2Fc"
	leader, client := c.Leader(), c.Followers()[0].Client()
	h := harness.Headers("Content-Type", "application/json", "Authorization", "Bearer "+key)
	create := func(name, body string) {
		harness.Eventually(t, javaTimeout, name, func() error { return succeeded(client.Create(name, h, body)) })
	}
	want := []string{"ada", "1.123456789012345678", "1234567890123456789"}
	parcels := fmt.Sprintf(`{"to":%s},{"to":%s},{}`, want[1], want[2])
	for i := range 25 {
		want = append(want, fmt.Sprint("zoë ", i))
		parcels += fmt.Sprintf(`,{"to":"zoë %d"}`, i)
	}
	create(subscription, `{"type":"fetch","pattern":"parcels/*"}`)
	create("parcels/unreadable", strings.Repeat("9", 2000)) // Jackson refuses such a long number.

	log := filepath.Join(t.TempDir(), "worker.log")
	env := []string{"DS_URL=" + leader.URL() + "," + strings.Join(c.URLs(), ","), "DS_TOKEN=" + key, javaOptions}
	worker, err := harness.StartProcess(log, env, "sh", "-ec", `cd "$0"; . ./run.sh`, dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(worker.Kill)
	awaitLabels(t, log, want[:1])
	create(name, "["+parcels+"]")
	harness.Eventually(t, javaTimeout, "the stored error", func() error {
		if a, err := client.Get("/v1/stream/"+subscription, h); !strings.Contains(string(a.Body), "has no address") {
			return fmt.Errorf("got %s, error %v, log %s", a, err, harness.LogTail(log, 5))
		}
		return nil
	})

	leader.Kill()
	for _, to := range []string{"bob", "bob", "cy"} {
		harness.Output(t, dir, "env", env[0], env[1], javaOptions,
			"java", "-cp", javaClassPath, "SendParcel", "a b/c", "100% "+to, to)
	}
	harness.Eventually(t, javaTimeout, "the skip", func() error {
		return succeeded(client.Append(subscription+"/skip", h, `{"stream":"`+name+`","offset":"index:3"}`))
	})
	awaitLabels(t, log, append(want, "bob", "cy"))
}

// awaitLabels waits until the worker has printed these addresses in order. It ignores redeliveries, which repeat a key.
func awaitLabels(t *testing.T, log string, want []string) {
	t.Helper()
	label := regexp.MustCompile(`label for (.*), key (.*)\n`)
	harness.Eventually(t, javaTimeout, "the labels", func() error {
		var got []string
		seen := map[string]bool{}
		for _, line := range label.FindAllStringSubmatch(textOf(t, log), -1) {
			if !seen[line[2]] {
				got = append(got, line[1])
			}
			seen[line[2]] = true
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("got %q, want %q; log %s", got, want, harness.LogTail(log, 20))
		}
		return nil
	})
}

func textOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
