package openapi

import (
	"go/ast"
	"go/parser"
	"go/token"
	gotypes "go/types"
	"maps"
	"net/http"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mainstem/test/harness"
)

// servingPackages contain the routes, and only JSON types of the API.
var servingPackages = []string{"httpapi", "httpapi/folders", "httpapi/subscriptions", "httpapi/live", "httpapi/request",
	"httpapi/header", "httpapi/adminapi", "httpapi/adminapi/wire", "httpapi/console", "node/server"}

// schemaOfType has the schema of each JSON type. The fields of "" are checked as those of the types that embed it,
// or in real requests.
var schemaOfType = map[string]map[string]string{
	"httpapi": {
		"appendView": "Append", "partFields": "AppendPart", "partResult": "AppendResult", "readPart": "ReadPart",
		"EraseStatus": "EraseStatus", "EraseMember": "EraseMember", "accessBody": "", "batchResults": "", "appendPart": "",
	},
	"httpapi/live":    {"partEnd": "EndEvent"},
	"httpapi/request": {"subscriptionError": "SubscriptionError"},
	"httpapi/folders": {
		"listPage": "StreamPage", "listedStream": "Stream",
		"streamDetails": "StreamDetails", "listedProducer": "Producer", "linkedSubscription": "StreamSubscription",
		"namedEntry": "NamedEntry", "usagePage": "UsagePage", "folderUsage": "FolderUsage", "deletionPage": "DeletionPage",
		"blockPage": "BlockPage", "listedBlock": "Block",
		"quotaUsage": "Quota", "deletedStream": "DeletedStream",
	},
	"httpapi/subscriptions": {
		"subscriptionRequest": "SubscriptionConfig", "subscriptionBody": "Subscription", "wakeOptions": "", "linkBody": "Link",
		"progressBody": "SubscriptionProgress",
		"webhookBody":  "Webhook", "signingBody": "WebhookSigning", "listedSubscription": "SubscriptionEntry",
		"cursorRequest": "Rewind", "patternList": "", "deliveringBody": "",
		"wakeRequest": "AckRequest", "claimBody": "Claim", "ackBody": "AckResult", "skipBody": "SkipResult",
		"fetchRequest": "FetchRequest", "leaseAck": "LeaseAck", "fetchBody": "FetchResult", "batch": "LeasedBatch",
		"groupBody": "", "healthBody": "", "lagBody": "", "workerBody": "Worker", "stuckBody": "StuckStream",
	},
	"httpapi/adminapi/wire": {
		"FailedBackup": "FailedBackup",
		"Change":       "", "Config": "NodeConfig", "Setting": "Setting", "RepairedTime": "RepairedTime", "Overview": "Overview",
		"Point": "Point", "Event": "MemberEvent", "Backup": "Backup", "TierSummary": "TierSummary", "TierStatus": "TierStatus",
		"TierHold": "TierHold", "TierVerified": "TierVerified", "TierGarbage": "TierGarbage", "TierObjects": "TierObjects",
		"TierChange": "TierChange", "Top": "",
	},
	"httpapi/console": {"session": "Session", "caller": "Caller", "APIs": "ServedAPIs"},
	"auth":            {"Description": "Access", "Grant": "Grant"},
	"httpapi/admit":   {"Description": "ClientLimits", "Limit": "ClientLimit"},
	"cluster": {"Status": "ClusterStatus", "Member": "Member", "Disk": "Disk", "Summary": "Summary",
		"Problem": "ClusterProblem"},
	"cluster/gossip": {"Conflict": "Conflict"},
	"cluster/doctor": {"Report": "DoctorReport", "Finding": "Finding", "FailingSubscriptions": "FailingSubscriptions",
		"FailingSubscription": "FailingSubscription", "SubscriptionLoss": "SubscriptionLoss"},
	"cluster/doctor/triage": {"Problem": "SubscriptionProblem"},
	"storage/datadir":       {"LastBackup": "CompletedBackup"},
	"stream/subs":           {"StreamBody": "WakeStream"},
	"node/deliver":          {"wakeBody": "Wake"},
}

// addedFields has the fields that a handler adds to the JSON of a type, and whether each can be omitted.
var addedFields = map[string]map[string]bool{
	"ClusterStatus": {"tier": true}, "Access": {"node": true}, "FetchResult": {"streams": false}, "LeasedBatch": {"messages": true, "times": true},
}

var (
	ownHeaderForm = regexp.MustCompile(`^(Stream|Producer)(-[A-Z][A-Za-z]*)+$`)
	pathForm      = regexp.MustCompile(`^(?:[A-Z]+ )?([a-z0-9_./-]+)$`)
	variableForm  = regexp.MustCompile(`\{\w+\}`)
)

// syntaxOf returns the nodes of the type T in packages, without their tests.
func syntaxOf[T ast.Node](t *testing.T, packages ...string) (found []T) {
	for _, pkg := range packages {
		for _, file := range must(filepath.Glob(filepath.Join(harness.Root(t), pkg, "*.go"))) {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			for n := range ast.Preorder(must(parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution))) {
				if n, ok := n.(T); ok {
					found = append(found, n)
				}
			}
		}
	}
	return found
}

// stringLiterals returns those of servingPackages.
func stringLiterals(t *testing.T) (texts []string) {
	for _, literal := range syntaxOf[*ast.BasicLit](t, servingPackages...) {
		if literal.Kind == token.STRING {
			texts = append(texts, must(strconv.Unquote(literal.Value)))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(texts)))
}

// compareRoutes finds routes that the description lacks. The node has several routers and switch statements, so
// no list has all routes. The test therefore tries each string of the source as the end of each known path.
func (n *node) compareRoutes() {
	described, parents := map[string]bool{}, map[string]bool{"": true, "/ui": true}
	for _, op := range n.operations {
		example := variableForm.ReplaceAllString(op.path, "0")
		described[op.method+" "+example] = true
		described["HEAD "+example] = described["HEAD "+example] || op.method == http.MethodGet
		parents[path.Dir(example)] = true
	}
	for _, anyName := range []string{"/", "/v1/stream", "/v1/stream/__ds/subscriptions", "/v1/cluster/members",
		"/v1/stream/__ds/subscriptions/0/streams", "/debug/pprof"} {
		delete(parents, anyName)
	}
	candidates := map[string]bool{}
	for route := range described {
		candidates[strings.Fields(route)[1]] = true
	}
	for _, text := range stringLiterals(n.t) {
		if m := pathForm.FindStringSubmatch(text); m != nil && !strings.HasSuffix(text, "/") && path.Clean(m[1]) == m[1] {
			for parent := range parents {
				candidates[parent+"/"+strings.TrimPrefix(m[1], "/")] = true
			}
		}
	}
	h := http.Header{"Authorization": {"Bearer " + adminKey}}
	for candidate := range candidates {
		if candidate != "/v1/stream/0" && notRouteForm.MatchString(candidate) {
			continue
		}
		for _, method := range []string{"GET", "POST", "PUT", "DELETE", "PATCH", "HEAD"} {
			if described[method+" "+candidate] {
				continue
			}
			r := n.send(method, candidate, h, "")
			if r.field("reason") == "NO_ROUTE" { // Each router responds with 405 if the path has another method.
				break
			}
			if r.StatusCode != http.StatusMethodNotAllowed && r.field("reason") != "RESERVED" {
				n.t.Errorf("%s %s is not described, but got %d", method, candidate, r.StatusCode)
			}
		}
	}
}

// notRouteForm matches streams, profiles, and the redirects and the files of the console and the manual.
var notRouteForm = regexp.MustCompile(`^(/v1)?/streams?/[^_]|^/debug/pprof/|^/docs(/|$)|^/llms\.txt$|^/ui$|^/ui/.*\.|/\.+$`)

// compareHeaders compares the description with the lists for CORS, and with the names in the source.
func (n *node) compareHeaders() {
	notForPages := []string{"Stream-Direct", "Content-Encoding", "WWW-Authenticate", "Log-Lines-Before", "Vary", "Content-Security-Policy",
		"X-Accel-Buffering", "Accept-Encoding", "Content-Disposition", "X-Go-Pprof", "Cache-Control"} // Pages can always read the last one.
	// These headers belong to HTTP or to tracing. No response has Stream-Will.
	requests := []string{"Authorization", "Cache-Control", "Content-Type", "Traceparent", "Tracestate"}
	responses := []string{"Content-Length", "Content-Type", "Stream-Will"}
	var hidden []string
	for _, op := range n.operations {
		for _, p := range op.parameters {
			if p.at("in").text() == "header" {
				requests = append(requests, http.CanonicalHeaderKey(p.at("name").text()))
			}
		}
		for _, status := range op.at("responses").keys() {
			for _, name := range op.at("responses", status, "headers").keys() {
				if slices.Contains(notForPages, name) {
					hidden = append(hidden, name)
				} else {
					responses = append(responses, http.CanonicalHeaderKey(name))
				}
			}
		}
	}
	compareSets(n.t, "request headers for CORS", n.corsList("Access-Control-Allow-Headers"), requests)
	compareSets(n.t, "response headers for CORS", n.exposed, responses)
	for _, text := range stringLiterals(n.t) {
		if ownHeaderForm.MatchString(text) && !slices.Contains(slices.Concat(requests, responses, hidden), http.CanonicalHeaderKey(text)) {
			n.t.Errorf("the header %s is not described", text)
		}
	}
}

// compareTypes also covers the fields that no response of the test has.
func (n *node) compareTypes() {
	for pkg, schemas := range schemaOfType {
		types := map[string]*ast.StructType{}
		for _, spec := range syntaxOf[*ast.TypeSpec](n.t, pkg) {
			if s, ok := spec.Type.(*ast.StructType); ok {
				types[spec.Name.Name] = s
			}
		}
		for _, method := range syntaxOf[*ast.FuncDecl](n.t, pkg) {
			if method.Name.Name == "Field" && method.Recv != nil {
				types[strings.TrimPrefix(gotypes.ExprString(method.Recv.List[0].Type), "*")] = decodedFields(method)
			}
		}
		for _, spec := range syntaxOf[*ast.TypeSpec](n.t, "stream") { // Other packages embed its types.
			if s, ok := spec.Type.(*ast.StructType); ok {
				types["stream."+spec.Name.Name] = s
			}
		}
		for name := range types {
			if strings.HasPrefix(name, "stream.") {
				continue
			}
			if _, listed := schemas[name]; !listed && slices.Contains(servingPackages, pkg) && len(fieldsOf(types, name)) > 0 {
				n.t.Errorf("%s.%s has JSON fields; describe it, and add it to schemaOfType", pkg, name)
			}
		}
		for name, schema := range schemas {
			if schema == "" {
				continue
			}
			fields := fieldsOf(types, name)
			maps.Copy(fields, addedFields[schema])
			properties, required := propertiesOf(n.at("components", "schemas", schema))
			compareSets(n.t, "fields of "+pkg+"."+name, slices.Collect(maps.Keys(fields)), properties)
			for _, field := range required {
				if fields[field] {
					n.t.Errorf("%s requires %s, but %s.%s can omit it", schema, field, pkg, name)
				}
			}
		}
	}
}

// decodedFields returns a struct with a tag for each name that the method of a jsonfields.Object accepts.
func decodedFields(method *ast.FuncDecl) *ast.StructType {
	fields := new(ast.FieldList)
	for n := range ast.Preorder(method.Body) {
		if name, ok := n.(*ast.BasicLit); ok {
			fields.List = append(fields.List, &ast.Field{Tag: &ast.BasicLit{Value: "json:" + name.Value}})
		}
	}
	return &ast.StructType{Fields: fields}
}

// fieldsOf returns the JSON fields of a struct, and whether each can be omitted.
func fieldsOf(types map[string]*ast.StructType, name string) map[string]bool {
	fields := map[string]bool{}
	if types[name] == nil {
		return fields
	}
	for _, field := range types[name].Fields.List {
		if field.Names == nil && field.Tag == nil {
			maps.Copy(fields, fieldsOf(types, gotypes.ExprString(field.Type)))
		} else if field.Tag != nil {
			key, options, _ := strings.Cut(reflect.StructTag(strings.Trim(field.Tag.Value, "`")).Get("json"), ",")
			if key != "" && key != "-" {
				fields[key] = strings.Contains(options, "omit")
			}
		}
	}
	return fields
}

func propertiesOf(schema part) (all, required []string) {
	if target := schema.at("$ref").text(); target != "" {
		return propertiesOf(schema.follow(target))
	}
	for _, base := range schema.at("allOf").elements() {
		moreAll, moreRequired := propertiesOf(base)
		all, required = append(all, moreAll...), append(required, moreRequired...)
	}
	for _, name := range schema.at("required").elements() {
		required = append(required, name.text())
	}
	return append(all, schema.at("properties").keys()...), required
}

func compareSets(t *testing.T, what string, real, described []string) {
	t.Helper()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(real, described)))) {
		if !slices.Contains(described, name) {
			t.Errorf("%s: %s is not described", what, name)
		} else if !slices.Contains(real, name) {
			t.Errorf("%s: %s is only in the description", what, name)
		}
	}
}
