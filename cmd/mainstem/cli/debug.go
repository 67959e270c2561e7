package cli

import (
	"archive/tar"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"mainstem/cluster/doctor"
	"mainstem/httpapi/adminapi/wire"
	"mainstem/node/settings"
)

const (
	bundleFormat     = 1
	bundleTimeFormat = "20060102T150405Z"
	cpuProfileMax    = time.Minute
	cpuProfileStd    = 5 * time.Second
	cpuProfileExtra  = 10 * time.Second // for the response, after the end of the profile
)

// debugBundle holds the flags of `debug bundle`, and writes the bundle.
type debugBundle struct {
	memberCollector
	notes
	output  string
	profile time.Duration
	json    bool

	stdout  io.Writer
	version string // of this program

	refused []string // files that a node did not return without the admin token
}

// bundleManifest is the content of manifest.json.
type bundleManifest struct {
	Format  int            `json:"format"`
	Version string         `json:"version"`
	MadeAt  time.Time      `json:"made_at"`
	Members []bundleMember `json:"members"`
}

type bundleMember struct {
	NodeID  string          `json:"node_id,omitempty"`
	URL     string          `json:"url,omitempty"`
	Error   string          `json:"error,omitempty"` // of the request for the status
	Files   []bundleFile    `json:"files"`
	Missing []bundleMissing `json:"missing"`
}

type bundleFile struct {
	Name   string `json:"name"`
	Bytes  int    `json:"bytes"`
	SHA256 string `json:"sha256"`
}

type bundleMissing struct {
	Name  string `json:"name"`
	Error string `json:"error"`
}

func newDebugCommand(in Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "debug", Short: "Collect diagnostics"}
	b := &debugBundle{
		memberCollector: memberCollector{adminClient: newAdminClient(in.Environ)},
		stdout:          in.Stdout, notes: notes{progress: in.Stderr}, version: in.Version,
	}
	bundle := &cobra.Command{
		Use:   "bundle",
		Short: "Save a diagnostic bundle from all members",
		Long: "Write the state of all members to a .tar.gz file, which you can send to the people who help you. It " +
			"contains the status, the health, the metrics, the settings without secrets, the last lines of the log, " +
			"the findings of `mainstem doctor`, and profiles of the processes. It contains no data of streams. The " +
			"file manifest.json lists what is missing.\n\n" +
			"A node returns profiles only at its port for operators (server.admin_address).\n\n" +
			adminTokenHelp,
		Example: "  mainstem debug bundle -o bundle.tar.gz \\\n" +
			"    --url http://10.0.0.1:9437,http://10.0.0.2:9437,http://10.0.0.3:9437",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return b.run(cmd.Context()) },
	}
	b.addTargetFlags(bundle)
	b.addDataDirFlag(bundle.Flags())
	bundle.Flags().StringVarP(&b.output, "output", "o", "",
		"new `FILE` to write; - for the standard output (default mainstem-debug-TIME.tar.gz)")
	bundle.Flags().DurationVar(&b.profile, "profile", cpuProfileStd,
		"duration of the CPU profile, up to 1m; 0s for no profile")
	bundle.Flags().BoolVarP(&b.quiet, "quiet", "q", false, "do not print the progress")
	bundle.Flags().BoolVar(&b.json, "json", false, "print the path of the file as JSON")
	cmd.AddCommand(bundle)
	return cmd
}

// run writes the bundle. If files are missing because a node requires the admin token, run keeps
// the bundle and returns an error that names them.
func (b *debugBundle) run(ctx context.Context) error {
	if b.profile < 0 || b.profile > cpuProfileMax {
		return fmt.Errorf("--profile %s: use 0s to %s", b.profile, cpuProfileMax)
	}
	if err := b.writeFile(ctx); err != nil {
		return err
	}
	if len(b.refused) > 0 {
		return fmt.Errorf("the bundle is incomplete: these files need the admin token: %s; "+
			"run this command as the user that runs the node, or set %s; only the nodes in --url receive the token",
			strings.Join(b.refused, ", "), wire.TokenVariable)
	}
	return nil
}

func (b *debugBundle) writeFile(ctx context.Context) (err error) {
	if b.output == "-" {
		return b.write(ctx, b.stdout)
	}
	path := cmp.Or(b.output, "mainstem-debug-"+time.Now().UTC().Format(bundleTimeFormat)+".tar.gz")
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return fmt.Errorf("create the bundle: %w", err)
	}
	if err := errors.Join(b.write(ctx, f), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write the bundle: %w", err), os.Remove(path))
	}
	return printLine(b.stdout, b.json, map[string]string{"file": path}, path)
}

// write collects the data and writes the archive. The manifest is the last file, because it
// describes the others.
func (b *debugBundle) write(ctx context.Context, to io.Writer) error {
	compressed := gzip.NewWriter(to)
	a := &bundleArchive{tar: tar.NewWriter(compressed), time: time.Now().UTC()}
	b.note("requesting the members")
	x := b.examination(ctx)
	findings := x.Findings()
	if _, err := a.addJSON("doctor.json", map[string]any{"level": doctor.MaxLevel(findings),
		"findings": findings}); err != nil {
		return err
	}
	manifest := bundleManifest{Format: bundleFormat, Version: b.version, MadeAt: a.time}
	for i, m := range x.Members {
		member, err := b.writeMember(ctx, a, i, m)
		if err != nil {
			return err
		}
		manifest.Members = append(manifest.Members, member)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if _, err := a.addJSON("manifest.json", manifest); err != nil {
		return err
	}
	return errors.Join(a.tar.Close(), compressed.Close())
}

// bundlePage is an endpoint whose response becomes a file of the bundle.
type bundlePage struct {
	name, path string
	timeout    time.Duration // 0 for the default
	anyStatus  bool          // keep responses that are not a success, too
}

func (b *debugBundle) pages() []bundlePage {
	pages := []bundlePage{
		{name: "status.json", path: wire.StatusPath},
		{name: "startupz.txt", path: wire.StartPath, anyStatus: true},
		{name: "readyz.txt", path: wire.ReadyPath + "?verbose", anyStatus: true},
		{name: "healthz.txt", path: wire.HealthPath + "?cluster&verbose", anyStatus: true},
		{name: "metrics.txt", path: wire.MetricsPath},
		{name: "config.json", path: wire.ConfigPath},
		{name: "log.ndjson", path: wire.LogPath},
		{name: "profiles/goroutine.txt", path: wire.ProfilesPath + "goroutine?debug=1"},
		{name: "profiles/heap.pb.gz", path: wire.ProfilesPath + "heap"},
		{name: "profiles/allocs.pb.gz", path: wire.ProfilesPath + "allocs"},
	}
	if b.profile > 0 {
		seconds := max(1, int(b.profile.Seconds()))
		pages = append(pages, bundlePage{
			name: "profiles/cpu.pb.gz", path: wire.ProfilesPath + "profile?seconds=" + strconv.Itoa(seconds),
			timeout: b.profile + cpuProfileExtra,
		})
	}
	return pages
}

// writeMember writes the files of the member with an index. The result lists failed requests. The
// error is that of the archive.
func (b *debugBundle) writeMember(ctx context.Context, a *bundleArchive, index int, m doctor.Member) (
	bundleMember, error) {
	result := bundleMember{NodeID: m.ID, URL: m.RedactedURL(), Files: []bundleFile{}, Missing: []bundleMissing{}}
	dir := fmt.Sprintf("nodes/%d", index+1)
	if settings.NodeIDForm.MatchString(m.ID) { // Another server can return any text as its ID.
		dir = "nodes/" + m.ID
	}
	var response *statusError
	if m.Err != nil {
		result.Error = m.Err.Error()
		b.note("%s did not return its status: %v", m.Name(), m.Err)
		if !errors.As(m.Err, &response) { // The node does not respond at all.
			return result, nil
		}
	}
	for _, page := range b.pages() {
		b.note("%s: %s", m.Name(), page.name)
		body, err := b.get(ctx, cmp.Or(page.timeout, memberTimeout), m, page.path)
		if err != nil && !(page.anyStatus && errors.As(err, &response)) {
			result.Missing = append(result.Missing, bundleMissing{Name: page.name, Error: err.Error()})
			b.note("%s: %s is missing: %v", m.Name(), page.name, err)
			if errors.As(err, &response) && (response.status == http.StatusUnauthorized ||
				response.status == http.StatusForbidden) {
				b.refused = append(b.refused, m.Name()+"/"+page.name)
			}
			continue
		}
		file, err := a.add(dir+"/"+page.name, body)
		if err != nil {
			return result, err
		}
		result.Files = append(result.Files, file)
	}
	return result, nil
}

// bundleArchive writes the files of a bundle.
type bundleArchive struct {
	tar  *tar.Writer
	time time.Time // of all files
}

func (a *bundleArchive) add(name string, content []byte) (bundleFile, error) {
	if err := a.tar.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content)),
		ModTime: a.time}); err != nil {
		return bundleFile{}, err
	}
	_, err := a.tar.Write(content)
	sum := sha256.Sum256(content)
	return bundleFile{Name: name, Bytes: len(content), SHA256: hex.EncodeToString(sum[:])}, err
}

func (a *bundleArchive) addJSON(name string, v any) (bundleFile, error) {
	content, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return bundleFile{}, err
	}
	return a.add(name, append(content, '\n'))
}
