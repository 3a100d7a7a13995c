package secretfile

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/internal/textfile"
)

func linesOf(raw []byte) ([]string, error) {
	return strings.FieldsFunc(string(textfile.Decode(raw)), func(r rune) bool { return r == '\n' }), textfile.Check(raw)
}

// Tokens returns the lines of a file, without comment lines and the spaces around each.
func Tokens(raw []byte) (tokens []string, err error) {
	lines, err := linesOf(raw)
	for _, line := range lines {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && err == nil {
			tokens = append(tokens, line)
		}
	}
	return tokens, err
}

// Password returns the only line of a file that is not blank, with its spaces. An error's text continues
// the file's name.
func Password(raw []byte) (string, error) {
	lines, err := linesOf(raw)
	if len(lines) > 1 {
		lines = slices.DeleteFunc(lines, func(line string) bool { return strings.TrimSpace(line) == "" })
	}
	switch {
	case err != nil:
		return "", err
	case len(lines) > 1:
		return "", errors.New("has several lines: it must hold only the password, without comments")
	case len(lines) == 0:
		return "", errors.New("is empty: write the password into it")
	case !utf8.ValidString(lines[0]):
		return "", errors.New("is not UTF-8: save it with that encoding")
	}
	return lines[0], nil
}

// Login returns the parts of a file's only line, which has a form such as TOKEN or USER:PASSWORD. It
// removes a comment at the end, the spaces around the colon, and the quotes around the line or a part.
func Login(raw []byte, form string) ([]string, error) {
	lines, err := Tokens(raw)
	if err != nil {
		return nil, err
	}
	count := 1 + strings.Count(form, ":")
	var parts []string
	if len(lines) == 1 {
		parts = strings.SplitN(Bare(lines[0]), ":", count)
	}
	for i := range parts {
		parts[i] = unquote(strings.TrimSpace(parts[i]))
	}
	malformed := func(part string) bool { return part == "" || strings.ContainsFunc(part, unicode.IsControl) }
	if len(parts) != count || slices.ContainsFunc(parts, malformed) {
		return nil, fmt.Errorf("the file must hold exactly one line besides comments (#), of the form %s", form)
	}
	return parts, nil
}

// beforeComment matches a line up to the first # that follows a space outside of quotes.
var beforeComment = regexp.MustCompile(`^((?:"[^"]*"|'[^']*'|[^"'])*?)\s+#`)

// Bare returns a line of a login without its comment and its quotes.
func Bare(line string) string {
	if m := beforeComment.FindStringSubmatch(line); m != nil {
		line = m[1]
	}
	return unquote(line)
}

func unquote(text string) string {
	if len(text) > 1 && strings.Contains(`"'`, text[:1]) && strings.Index(text[1:], text[:1]) == len(text)-2 {
		return text[1 : len(text)-1]
	}
	return text
}
