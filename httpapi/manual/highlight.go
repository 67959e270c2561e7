package manual

import (
	"html"
	"regexp"
	"strings"
)

// highlighter colours the comments, strings, keywords and numbers of the samples. Libraries for this add megabytes
// to the program, for hundreds of languages. It maps a language to a pattern, whose groups are classes of page.css.
type highlighter map[string]*regexp.Regexp

func newHighlighter() highlighter {
	const (
		hash    = `(?P<comment>(?:^|[ \t])#.*)`
		slashes = `(?P<comment>(?:^|[ \t])//.*|\B/\*(?s:.*?)\*/)`
		quoted  = `(?P<string>"""(?s:.*?)"""|"(?:\\.|[^"\\\n])*"|\B'(?:\\.|[^'\\\n])*'|` + "`[^`]*`)"
		literal = `\b(?P<literal>\d[\d_.]*|true|false|null|undefined|nil|True|False|None)\b`
		command = `(?:.*\\\n)*.*` // A backslash continues it.
	)
	keywords := func(words string) string { return `\b(?P<keyword>` + strings.ReplaceAll(words, " ", "|") + `)\b` }
	h := highlighter{}
	for languages, parts := range map[string][]string{
		"js ts jsx tsx": {slashes, quoted, literal, keywords("as async await break case catch class const continue default else " +
			"export extends finally for from function if import in interface let new of return switch throw try typeof while yield")},
		"go": {slashes, quoted, literal, keywords("break case const continue default defer else for func go if import " +
			"package range return select struct switch type var")},
		"java": {slashes, quoted, literal, keywords("break catch class continue else final for if import interface new private " +
			"public return static throw throws try var void volatile")},
		"python py": {hash, quoted, literal, keywords("and as assert async await break class continue def elif else except finally " +
			"for from if import in is lambda not or pass raise return try while with yield")},
		"ruby": {hash, quoted, literal, keywords("begin class def do else elsif end ensure if module raise require rescue " +
			"return unless while yield")},
		"sql":                         {`(?P<comment>--.*)`, quoted, literal, `\b(?P<keyword>[A-Z]{2,}|(?i:create table|primary key|not null))\b`},
		"json":                        {`(?P<keyword>"[^"\n]*":)`, quoted, literal},
		"toml ini yaml nginx haproxy": {hash, quoted, `(?P<keyword>^\[.*\]$|^[ \t-]*[A-Za-z][\w.-]*)`},
		"html erb":                    {`(?P<comment><!--(?s:.*?)-->)`, quoted, `(?P<keyword></?[\w%]+)`},
		"sh":                          {hash, quoted, `(?P<literal>\$\w+)`},
		"console":                     {`(?P<command>^\$ ` + command + `)`},
	} {
		pattern := regexp.MustCompile("(?m)" + strings.Join(parts, "|"))
		for language := range strings.FieldsSeq(languages) {
			h[language] = pattern
		}
	}
	return h
}

// html returns code as HTML. The code of an unknown language gets no colours.
func (h highlighter) html(language, code string) string {
	pattern := h[language]
	if pattern == nil {
		return html.EscapeString(code)
	}
	var b strings.Builder
	done := 0
	for _, m := range pattern.FindAllStringSubmatchIndex(code, -1) {
		group := 1
		for m[2*group] < 0 {
			group++
		}
		class, token := pattern.SubexpNames()[group], code[m[0]:m[1]]
		content := html.EscapeString(token)
		if class == "command" {
			content = `<span class="prompt">$ </span>` + h.html("sh", token[len("$ "):])
		}
		b.WriteString(html.EscapeString(code[done:m[0]]) + `<span class="` + class + `">` + content + "</span>")
		done = m[1]
	}
	return b.String() + html.EscapeString(code[done:])
}
