package manual

import (
	"regexp"
	"slices"
	"strings"
)

var placeholder = regexp.MustCompile(`<[a-z]+>`)

// matches reports whether output is what a page shows. The width of white space does not count.
func matches(shown, output string) bool {
	var pattern strings.Builder
	for line := range strings.Lines(squeeze(shown)) {
		if line == "...\n" {
			pattern.WriteString(`(?:.*\n)*`)
			continue
		}
		line = placeholder.ReplaceAllLiteralString(regexp.QuoteMeta(line), `\S+`)
		pattern.WriteString(strings.Replace(line, " \\.\\.\\.\n", ".*\n", 1))
	}
	return regexp.MustCompile(`^` + pattern.String() + `$`).MatchString(squeeze(output))
}

// squeeze removes empty lines, and leaves one space between words.
func squeeze(text string) string {
	var out strings.Builder
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			out.WriteString(strings.Join(words, " ") + "\n")
		}
	}
	return out.String()
}

// variables are the parts of an output that differ from run to run.
var variables = []struct {
	pattern *regexp.Regexp
	name    string
}{
	{regexp.MustCompile(`\d{4}-?\d\d-?\d\dT[\d:.]+Z?(-\w+)?`), "<time>"},
	{regexp.MustCompile(`\b[0-9a-f]{8}(-[0-9a-f-]{27})?\b`), "<id>"},
	{regexp.MustCompile(`\b\d+(\.\d+)?( (m?s|seconds|[kKM]i?B|bytes|entries|files)\b)`), "<n>$2"},
}

// rewritten returns what a page should show for output. Lines that still match are kept, and an
// abridged output keeps its length.
func rewritten(shown, output string) string {
	old := slices.Collect(strings.Lines(shown))
	lines := slices.Collect(strings.Lines(strings.TrimRight(output, "\n") + "\n"))
	if n := len(old) - 1; n >= 0 && old[n] == "...\n" && n < len(lines) {
		lines = append(lines[:n], "...\n")
	}
	var out strings.Builder
	for _, line := range lines {
		if i := slices.IndexFunc(old, func(o string) bool { return o != "...\n" && matches(o, line) }); i >= 0 {
			out.WriteString(old[i])
			old = old[i+1:]
			continue
		}
		for _, v := range variables {
			line = v.pattern.ReplaceAllString(line, v.name)
		}
		out.WriteString(line)
	}
	return out.String()
}
