package cli

import "strings"

const usageColumns = 90 // width of help texts

// wrapText joins the lines of each paragraph and wraps it. It does not change lines that begin with
// a space.
func wrapText(text string, columns int) string {
	var b strings.Builder
	column := 0
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		if line == "" || line[0] == ' ' {
			if column > 0 {
				b.WriteByte('\n')
			}
			b.WriteString(line + "\n")
			column = 0
			continue
		}
		for word := range strings.FieldsSeq(line) {
			switch {
			case column > 0 && column+1+len(word) > columns:
				b.WriteByte('\n')
				column = 0
			case column > 0:
				b.WriteByte(' ')
				column++
			}
			b.WriteString(word)
			column += len(word)
		}
	}
	return strings.TrimRight(b.String(), "\n")
}
