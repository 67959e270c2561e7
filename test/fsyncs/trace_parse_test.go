package fsyncs

import (
	"bufio"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// call is a system call in the output of strace. strace writes a line when a call begins, and
// another one when it ends if other output came between. Therefore the order of the lines is the
// order of cause and effect: a thread continues only after strace has written the end of its call.
// This is also true between processes, because one strace traces all of them.
type call struct {
	name       string
	text       string // arguments in the format of strace
	begin, end int    // line numbers
	result     int    // negative for an error
}

var (
	linePattern    = regexp.MustCompile(`^(\d+) +\d+\.\d+ (.*)$`)
	resumedPattern = regexp.MustCompile(`^<\.\.\. (\w+) resumed>(.*)$`)
	callPattern    = regexp.MustCompile(`^(\w+)\((.*)$`)
	resultPattern  = regexp.MustCompile(`\) += (-?\d+|\?)(?:<.*>)?(?: E[A-Z0-9]+ \(.*\))?(?: <[\d.]+>)?$`)
)

// parseTrace parses the output of `strace -f -ttt`. It ignores calls without an end and an
// incomplete last line, because strace was still writing. It returns an error for any other line that it
// does not know.
func parseTrace(r io.Reader) ([]call, error) {
	var calls []call
	open := map[string]call{} // by thread
	lines := bufio.NewReader(r)
	for number := 1; ; number++ {
		line, err := lines.ReadString('\n')
		if err == io.EOF {
			return calls, nil
		}
		if err != nil {
			return nil, err
		}
		m := linePattern.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		if m == nil {
			return nil, fmt.Errorf("line %d: unknown format: %.200q", number, line)
		}
		thread, rest := m[1], m[2]
		if strings.HasPrefix(rest, "+++") || strings.HasPrefix(rest, "---") {
			continue // exit of a thread, or a signal
		}
		if begin, cut := strings.CutSuffix(rest, " <unfinished ...>"); cut {
			c, err := beginCall(begin, number)
			if err != nil {
				return nil, err
			}
			open[thread] = c
			continue
		}
		var c call
		if m := resumedPattern.FindStringSubmatch(rest); m != nil {
			c = open[thread]
			delete(open, thread)
			if c.name != m[1] {
				return nil, fmt.Errorf("line %d: end of %s without its beginning", number, m[1])
			}
			c.text += m[2]
		} else {
			var err error
			if c, err = beginCall(rest, number); err != nil {
				return nil, err
			}
		}
		if err := c.finish(number); err != nil {
			return nil, err
		}
		calls = append(calls, c)
	}
}

func beginCall(text string, number int) (call, error) {
	m := callPattern.FindStringSubmatch(text)
	if m == nil {
		return call{}, fmt.Errorf("line %d: no system call: %.200q", number, text)
	}
	return call{name: m[1], text: m[2], begin: number}, nil
}

// finish separates the result from the arguments.
func (c *call) finish(number int) error {
	at := resultPattern.FindStringSubmatchIndex(c.text)
	if at == nil {
		return fmt.Errorf("line %d: no result at the end of %q", number, c.text[max(0, len(c.text)-200):])
	}
	c.end = number
	c.result = -1 // the process exited during the call
	if result := c.text[at[2]:at[3]]; result != "?" {
		var err error
		if c.result, err = strconv.Atoi(result); err != nil {
			return fmt.Errorf("line %d: %w", number, err)
		}
	}
	c.text = c.text[:at[0]]
	return nil
}

var (
	socketPattern = regexp.MustCompile(`^\d+<TCP(?:v6)?:\[([^\]]*)->([^\]]*)\]>`)
	filePattern   = regexp.MustCompile(`^\d+<(/[^>]*)>`)
	pathPattern   = regexp.MustCompile(`(?:AT_FDCWD|\d+)(?:<([^>]*)>)?, "([^"]*)"`)
)

// socket returns the local and the remote address if the call uses a TCP connection.
func (c call) socket() (local, remote string, ok bool) {
	m := socketPattern.FindStringSubmatch(c.text)
	if m == nil {
		return "", "", false
	}
	return m[1], m[2], true
}

// file returns the path of the file that the call uses.
func (c call) file() (string, bool) {
	m := filePattern.FindStringSubmatch(c.text)
	if m == nil {
		return "", false
	}
	return strings.TrimSuffix(m[1], " (deleted)"), true
}

// paths returns the absolute paths in the arguments.
func (c call) paths() []string {
	var out []string
	for _, m := range pathPattern.FindAllStringSubmatch(c.text, -1) {
		path := m[2]
		if !filepath.IsAbs(path) {
			path = filepath.Join(m[1], path)
		}
		out = append(out, filepath.Clean(path))
	}
	return out
}
