package promises

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The recorders of both packages print the members of a type at each place that uses the type. A record has them only at one
// place, if possible at the exported type. Each other place has a reference:
//
//	js . type:ReadOptions.signal accepts AbortSignal | undefined
//	js class Reader.read(2) accepts object | undefined
//	js class Reader.read(2) is . type:ReadOptions
//
// The checks replace the references again. They therefore compare the members of each use, and a later version can split
// or rename a type.

var (
	// placeForm matches the place that a line describes: its language, its module, and the first step and the further
	// steps of its path.
	placeForm = regexp.MustCompile(`^((?:js|py) \S+ [^\s.(<\[]+)(\S*) `)
	stepForm  = regexp.MustCompile(`\([^)]*\)|<[^>]*>|\[\]|\.[^.(<\[]+`)
	// parameterForm matches a line about the type parameters of an exported type, which its uses do not have.
	parameterForm = regexp.MustCompile(`^js \S+ type:\w+<(\*|T\d+)>`)
)

// placesOfLine returns the places to whose type a line belongs, outermost first. The list of what a place itself accepts or gives
// does not belong to its type, because it also says whether the value is optional.
func placesOfLine(line string) (places []string) {
	m := placeForm.FindStringSubmatch(line)
	if m == nil {
		return nil
	}
	for _, step := range stepForm.FindAllStringIndex(m[2], -1) {
		places = append(places, m[1]+m[2][:step[0]])
	}
	if verb, _, _ := strings.Cut(line[len(m[0]):], " "); verb != "accepts" && verb != "gives" {
		places = append(places, m[1]+m[2])
	}
	if parameterForm.MatchString(line) {
		return places[1:]
	}
	return places
}

// membersByPlace returns the lines that describe the type of each place, without this place.
func membersByPlace(lines []string) map[string][]string {
	members := map[string][]string{}
	for _, line := range slices.Sorted(slices.Values(lines)) {
		for _, place := range placesOfLine(line) {
			members[place] = append(members[place], line[len(place):])
		}
	}
	return members
}

// withReferences returns sorted lines in which one place has the members of each type, and the other places refer to it.
func withReferences(lines []string) []string {
	uses := map[string][]string{} // by the members of a type
	for place, members := range membersByPlace(lines) {
		if len(members) > 1 { // A reference to one line saves nothing.
			text := strings.Join(members, "\n")
			uses[text] = append(uses[text], place)
		}
	}
	var references []string
	refers := map[string]bool{}
	isReplaced := func(line string) bool {
		return slices.ContainsFunc(placesOfLine(line), func(place string) bool { return refers[place] })
	}
	// A type is longer than the types of its members, so no reference leads into a place that is replaced later.
	longestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, text := range slices.SortedFunc(maps.Keys(uses), longestFirst) {
		places := slices.DeleteFunc(uses[text], func(place string) bool { return isReplaced(place + " is ") })
		slices.SortFunc(places, func(a, b string) int { return cmp.Or(rankOf(a)-rankOf(b), len(a)-len(b), strings.Compare(a, b)) })
		for i := 1; i < len(places); i++ {
			_, target, _ := strings.Cut(places[0], " ")
			refers[places[i]] = true
			references = append(references, places[i]+" is "+target)
		}
	}
	return slices.Sorted(slices.Values(append(slices.DeleteFunc(slices.Clone(lines), isReplaced), references...)))
}

// rankOf is lowest for the best place for the members of a type: an exported type, and then a short path.
func rankOf(place string) int {
	m := placeForm.FindStringSubmatch(place + " ")
	rank := 2 * len(stepForm.FindAllString(m[2], -1))
	if !strings.Contains(m[1], ":") {
		rank++
	}
	return rank
}

// withoutReferences reverses withReferences.
func withoutReferences(t *testing.T, lines []string) (expanded []string) {
	t.Helper()
	members := membersByPlace(lines)
	var add func(line string)
	add = func(line string) {
		words := strings.SplitN(line, " ", 5)
		if !placeForm.MatchString(line) || words[3] != "is" {
			expanded = append(expanded, line)
			return
		}
		target := words[0] + " " + words[4]
		if members[target] == nil {
			t.Fatalf("%q refers to a place without members", line)
		}
		for _, member := range members[target] {
			add(strings.Join(words[:3], " ") + member)
		}
	}
	for _, line := range lines {
		add(line)
	}
	slices.Sort(expanded)
	return expanded
}

func TestARecordHasEachTypeOnce(t *testing.T) {
	printed := []string{
		"flag serve --dev",
		"js . read(...2) accepts object | undefined",
		"js . read(...2) requires nothing",
		"js . read(...2).from accepts object",
		"js . read(...2).from requires index",
		"js . read(...2).from.index accepts number",
		"js . type:Options accepts object",
		"js . type:Options requires nothing",
		"js . type:Options.from accepts object",
		"js . type:Options.from requires index",
		"js . type:Options.from.index accepts number",
		"js . type:OptionsOfWriter requires index",
		"js . type:OptionsOfWriter.index accepts string",
		"js . type:Position requires index",
		"js . type:Position.index accepts number",
		"js . type:Position<*> requires nothing",
		"py mainstem Error has reason",
		"py mainstem Error.__init__ requires text=",
		"py mainstem.errors Error has reason",
		"py mainstem.errors Error.__init__ requires text=",
	}
	want := []string{
		"flag serve --dev",
		"js . read(...2) accepts object | undefined",
		"js . read(...2) is . type:Options",
		"js . type:Options accepts object",
		"js . type:Options requires nothing",
		"js . type:Options.from accepts object",
		"js . type:Options.from is . type:Position",
		"js . type:OptionsOfWriter requires index",
		"js . type:OptionsOfWriter.index accepts string",
		"js . type:Position requires index",
		"js . type:Position.index accepts number",
		"js . type:Position<*> requires nothing",
		"py mainstem Error has reason",
		"py mainstem Error.__init__ requires text=",
		"py mainstem.errors Error is mainstem Error",
	}
	if got := withReferences(printed); !slices.Equal(got, want) {
		t.Fatalf("got the record\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	if got := withoutReferences(t, want); !slices.Equal(got, printed) {
		t.Fatalf("got the names\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(printed, "\n"))
	}
}
