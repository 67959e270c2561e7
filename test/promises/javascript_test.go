package promises

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"mainstem/test/harness"
)

var (
	// exportForm matches a line of sdk/js/test/exports.ts or sdk/python/tests/names.py, which explain the lines.
	exportForm = regexp.MustCompile(`^(?:js|py) (\S+ \S+ (accepts|gives|requires|has)) (.+)$`)
	numberForm = regexp.MustCompile(`^-?\d`)
)

func isJavaScriptName(name string) bool { return strings.HasPrefix(name, "js ") }

// TestPromisesOfJavaScript checks that today's JavaScript package has the recorded exports of the releases, with types that
// their programs can use.
func TestPromisesOfJavaScript(t *testing.T) {
	harness.Parallel(t, harness.Waiting)
	today := parseExports(t, listExports(t, filepath.Join(harness.Root(t), "sdk", "js")))
	for _, r := range readReleases(t) {
		r.checkNothingMissing(t, today.broken(t, r.newNames(t, isJavaScriptName)), isJavaScriptName)
	}
}

// javaScriptNames returns the exports of the release. The types of the frameworks are today's.
func (r *release) javaScriptNames(t *testing.T) []string {
	if !r.since(t, "d9fb790") {
		return nil
	}
	dir, source := t.TempDir(), filepath.Join(r.source, "sdk")
	if _, err := os.Stat(filepath.Join(source, "js")); err == nil { // d9fb790 has the package directly in sdk.
		source = filepath.Join(source, "js")
	}
	if err := os.CopyFS(dir, os.DirFS(source)); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(harness.Need(t, "sdk/js/node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	return listExports(t, dir, "--promised")
}

// listExports runs sdk/js/test/exports.ts for the package in a directory. esbuild removes the types, which Node.js 20
// cannot do.
func listExports(t *testing.T, dir string, flags ...string) (names []string) {
	t.Helper()
	node, modules := harness.Need(t, "node"), harness.Need(t, "sdk/js/node_modules")
	sdk := filepath.Dir(modules)
	script := harness.Output(t, sdk, filepath.Join(modules, ".bin", "esbuild"), "test/exports.ts")
	// With --eval, the arguments have no name of a script.
	args := append([]string{"--input-type=module", "--eval", script, "exports.ts", dir}, flags...)
	for line := range strings.Lines(harness.Output(t, sdk, node, args...)) {
		names = append(names, "js "+strings.TrimSpace(line))
	}
	return names
}

// exports has the lists of a package by path and verb. Overloads and unions of objects have several lists.
type exports map[string][][]string

func parseExports(t *testing.T, names []string) exports {
	e := exports{}
	for _, name := range names {
		key, _, list := parseExport(t, name)
		e[key] = append(e[key], list)
	}
	return e
}

func parseExport(t *testing.T, name string) (key, verb string, list []string) {
	m := exportForm.FindStringSubmatch(name)
	if m == nil {
		t.Fatalf("%q does not describe an export", name)
	}
	if m[3] != "nothing" {
		list = strings.Split(m[3], " | ")
	}
	return strings.Replace(m[1], " input:", " type:", 1), m[2], list
}

// broken returns the names of a release that the package does not keep. It can accept and have more than the
// release, and it can give and require less.
func (e exports) broken(t *testing.T, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		key, verb, released := parseExport(t, name)
		return slices.ContainsFunc(e[key], func(today []string) bool {
			if verb == "accepts" || verb == "has" {
				return e.includes(today, released)
			}
			return e.includes(released, today)
		})
	})
}

// includes reports whether each word of the part, or a wider type, is in the whole.
func (e exports) includes(whole, part []string) bool {
	for _, word := range part {
		// Programs ignore a result of the type void.
		wider := append(slices.Concat(e["class "+word+" has"]...), word, "unknown", "any", "void")
		switch {
		case word[0] == '"':
			wider = append(wider, "string")
		case numberForm.MatchString(word):
			wider = append(wider, "number")
		case word == "Array":
			wider = append(wider, "ReadonlyArray")
		}
		if !slices.ContainsFunc(wider, func(w string) bool { return slices.Contains(whole, w) }) {
			return false
		}
	}
	return true
}

// sharedType has a type with two uses, for which a record has references.
const sharedType = "export interface XBase { a: { c: 1 | 2 }; b?: 1 }; export function X(o: XBase) {}; export function XOf(o?: XBase) {}"

// exportChanges are changes of an export. In each text, X stands for the name of the export.
var exportChanges = map[string]struct {
	released, today string
	breaks          bool
}{
	"RemovedFunction":      {"export function X(): void {}", "", true},
	"RemovedType":          {"export type X = string", "", true},
	"RemovedValue":         {"export class X {}", "class X {}; export type { X }", true},
	"RemovedMethod":        {"export class X { m(): void {} }", "export class X {}", true},
	"RemovedStatic":        {"export class X { static m(): void {} }", "export class X {}", true},
	"RemovedBase":          {"export class X extends Error {}", "export class X {}", true},
	"RemovedOption":        {"export function X(o: { a?: 1; b?: 1 }) {}", "export function X(o: { a?: 1 }) {}", true},
	"RemovedParameter":     {"export function X(a?: string) {}", "export function X() {}", true},
	"RemovedResultMember":  {"export const X = () => ({ a: 1, b: 1 })", "export const X = () => ({ a: 1 })", true},
	"RemovedAlternative":   {"export function X(o: { a: 1 } | { b: 1 }) {}", "export function X(o: { a: 1 }) {}", true},
	"RemovedArgument":      {"export function X(f: (a: 1) => void) {}", "export function X(f: () => void) {}", true},
	"HiddenMethod":         {"export class X { m(): void {} }", "export class X { private m(): void {} }", true},
	"NarrowedParameter":    {"export class X { m(a: 1 | 2) {} }", "export class X { m(a: 1) {} }", true},
	"NarrowedElements":     {"export function X(a: string[]) {}", `export function X(a: "a"[]) {}`, true},
	"NarrowedConstructor":  {"export class X { constructor(a: 1 | 2) {} }", "export class X { constructor(a: 1) {} }", true},
	"NarrowedType":         {`export type X = "a" | "b"`, `export type X = "a"`, true},
	"NarrowedConstraint":   {"export function X<T>(a: T) {}", "export function X<T extends string>(a: T) {}", true},
	"NarrowedToKeys":       {"export function X<T>(a: T, b: string) {}", "export function X<T>(a: T, b: keyof T & string) {}", true},
	"RequiredParameter":    {"export function X(a?: 1) {}", "export function X(a: 1 | undefined) {}", true},
	"RequiredOption":       {"export function X(o: { a?: 1 }) {}", "export function X(o: { a?: 1; b: 1 }) {}", true},
	"RequiredTypeArgument": {"export type X = { a: 1 }", "export type X<T> = { a: 1 }", true},
	"WidenedResult":        {"export declare function X(): Promise<1>", "export declare function X(): Promise<1 | null>", true},
	"WidenedArgument":      {"export function X(f: (a: 1) => void) {}", "export function X(f: (a: 1 | 2) => void) {}", true},

	"RemovedSharedMember":  {sharedType, strings.Replace(sharedType, "; b?: 1", "", 1), true},
	"ChangedSharedMember":  {sharedType, strings.Replace(sharedType, "c: 1 | 2", "c: 1", 1), true},
	"RequiredSharedMember": {sharedType, strings.Replace(sharedType, "b?: 1", "b: 1", 1), true},
	"NarrowedOneUse":       {sharedType, strings.Replace(sharedType, "X(o: XBase)", `X(o: Pick<XBase, "a">)`, 1), true},

	"AddedSharedMember": {sharedType, strings.Replace(sharedType, "b?: 1", "b?: 1; d?: 1", 1), false},
	"SplitSharedType":   {sharedType, strings.Replace(sharedType, "X(o: XBase)", "X(o: XBase & { d?: 1 })", 1), false},

	"AddedExport":    {"", "export function X(): void {}", false},
	"AddedOption":    {"export function X(o: { a: 1 }) {}", "export function X(o: { a: 1; b?: 1 }) {}", false},
	"AddedParameter": {"export function X(a: 1) {}", "export function X(a: 1, b?: 1, ...c: 1[]) {}", false},
	"AddedMethod":    {"export class X { a() {} }", "export class X { a() {} b() {} }", false},
	"AddedArgument":  {"export function X(f: () => void) {}", "export function X(f: (a: 1) => void) {}", false},
	"AddedResult":    {"export async function X() {}", "export async function X() { return 1 }", false},
	"AddedOverload": {"export declare function X(a: 1): 1",
		"export declare function X(a: 2, b: 2): 2; export declare function X(a: 1): 1", false},
	"AddedResultMember": {"export interface X { a: 1 }; export declare function XOf(): X",
		"export interface X { a: 1; b: 1 }; export declare function XOf(): X", false},
	"WidenedParameter": {`export function X(a: "a", b: 1[]) {}`, "export function X(a: string, b?: readonly number[]) {}", false},
	"WidenedType": {`export type X = "a" | "b"; export function XOf(a?: X) {}`,
		`export type X = "a" | "b" | "c"; export function XOf(a?: X) {}`, false},
	"WidenedKeys":    {"export function X<T>(a: T, b: keyof T & string) {}", "export function X<T>(a: T, b: string) {}", false},
	"NarrowedResult": {"export declare function X(): string | null", "export declare function X(): string", false},
	"MovedMethod":    {"export class X { m() {} }", "class XBase { m() {} }; export class X extends XBase {}", false},
	"RenamedParts": {"interface XA { a?: XA }; export function X<T>(a: XA, b: T) {}",
		"interface XB { a?: XB }; export function X<U>(c: XB, d: U) {}", false},
}

// TestPromisesOfJavaScriptCanBreak checks which changes of a package break a promise.
func TestPromisesOfJavaScriptCanBreak(t *testing.T) {
	harness.ReleaseTier(t)
	harness.Parallel(t, harness.Busy)
	var released, today strings.Builder
	for name, change := range exportChanges {
		released.WriteString(strings.ReplaceAll(change.released, "X", name) + "\n")
		today.WriteString(strings.ReplaceAll(change.today, "X", name) + "\n")
	}
	list := func(source, entries string, flags ...string) []string {
		dir := t.TempDir()
		if err := os.CopyFS(dir, fstest.MapFS{
			"package.json": {Data: []byte(`{"type":"module","exports":{` + entries + `".":"./dist/index.js"}}`)},
			"src/index.ts": {Data: []byte(source)},
		}); err != nil {
			t.Fatal(err)
		}
		return listExports(t, dir, flags...)
	}
	record := withReferences(list(released.String(), `"./removed.json":"./removed.json",`, "--promised"))
	broken := parseExports(t, list(today.String(), "")).broken(t, withoutReferences(t, record))
	// Each use of a shared type has only a reference, and breaks like the type.
	for _, use := range []string{"ChangedSharedMember", "ChangedSharedMemberOf"} {
		want := "js . " + use + "(1).a.c accepts 1 | 2"
		if slices.Contains(record, want) || !slices.Contains(broken, want) {
			t.Errorf("want %q among the broken promises, and not in the record", want)
		}
	}
	for name, change := range exportChanges {
		form := regexp.MustCompile(`^js \S+ (type:|input:)?` + name + `(Of|Base)?\b`)
		got := slices.DeleteFunc(slices.Clone(broken), func(line string) bool { return !form.MatchString(line) })
		if (len(got) > 0) != change.breaks {
			t.Errorf("%s: got the broken promises %q, want any: %t", name, got, change.breaks)
		}
	}
	if want := "js package exports has . | ./removed.json"; !slices.Contains(broken, want) {
		t.Errorf("got the broken promises %q, want also %q", broken, want)
	}
}
