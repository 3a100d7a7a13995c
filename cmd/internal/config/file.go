package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// fileBytesMax limits the size of a settings file.
const fileBytesMax = 1 << 20

// yamlSetting matches a line of a settings file, as opposed to one of rabbitmq.conf.
var yamlSetting = regexp.MustCompile(`(?m)^[a-z-]+:(\s|$)`)

// file takes the settings of a YAML file, or notes that the path is RabbitMQ's configuration. It
// returns an error if the file cannot be parsed at all, and collects the faults of single settings.
func (l *loader) file(path string) error {
	places, text, err := placesOf(path)
	if err != nil {
		return fmt.Errorf("cannot read the settings file: %w", err)
	}
	if places.Main == "" || (isRabbitMQFile(path, text) && !l.isSettingsFile(text)) {
		l.theirs = &places
		return nil
	}
	root, more, ok := parseMap(text)
	if !ok {
		return fmt.Errorf("settings file %s: %s", path, l.explain(text))
	}
	if more {
		l.warnings = append(l.warnings,
			fmt.Sprintf(`settings file %s: the settings after a second "---" are ignored: remove that line`, path))
	}
	l.entries(path, root)
	return nil
}

// isSettingsFile reports whether a text is a YAML map that begins with a setting or a merge key.
func (l *loader) isSettingsFile(text string) bool {
	root, _, ok := parseMap(text)
	return ok && len(root.Content) > 0 && (l.lookup(root.Content[0].Value) != nil || root.Content[0].ShortTag() == "!!merge")
}

// ReadFile returns the text of a settings file, in this broker's format or another.
func ReadFile(path string) (string, error) { return readLimited(path, fileBytesMax) }

// readLimited returns the decoded text of a file that has at most limit bytes.
func readLimited(path string, limit int) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer file.Close()
	raw, err := io.ReadAll(io.LimitReader(file, int64(limit)+1))
	if len(raw) > limit {
		return "", fmt.Errorf("%s has more than %d bytes: check that it is the right file", path, limit)
	}
	if err := textfile.Check(raw); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return string(textfile.Decode(raw)), err
}

// parseMap parses the first YAML document, which must be a map or empty. more reports whether
// another document with content follows.
func parseMap(text string) (root *yaml.Node, more, ok bool) {
	var first, second yaml.Node
	d := yaml.NewDecoder(strings.NewReader(text))
	if err := d.Decode(&first); err != nil {
		return &first, false, errors.Is(err, io.EOF)
	}
	err := d.Decode(&second)
	more = !errors.Is(err, io.EOF) && (err != nil || !isNull(second.Content[0]))
	root = first.Content[0]
	return root, more, root.Kind == yaml.MappingNode || isNull(root)
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

// entries records each key and value of a YAML map as a setting. The map's own keys override those
// from a merge key (<<).
func (l *loader) entries(path string, root *yaml.Node) {
	lines := map[string]int{}
	for i := 0; i+1 < len(root.Content); i += 2 {
		if key, value := root.Content[i], root.Content[i+1]; key.ShortTag() == "!!merge" {
			l.entries(path, value)
		}
	}
	for i := 0; i+1 < len(root.Content); i += 2 {
		key, value := root.Content[i], resolved(root.Content[i+1])
		origin := fmt.Sprintf("%s, line %d", path, key.Line)
		switch f := l.lookup(key.Value); {
		case key.ShortTag() == "!!merge" && value.Kind == yaml.MappingNode:
		case f == nil:
			l.faults = append(l.faults, fmt.Errorf("no such setting: %s, in %s (%s)", key.Value, origin, l.suggest(key.Value)))
		case lines[normalized(key.Value)] != 0:
			l.fail(f, origin, "is also set in line %d: remove one of the two", lines[normalized(key.Value)])
		case !isNull(value):
			l.putNode(f, value, origin)
		case !measured(f) && f.DefValue != "", isPassword(f.Name): // YAML reads #secret as a comment
			l.faults.add(f.Name, "has no value in %s: a string that is empty or begins with # belongs in quotes", origin)
		}
		lines[normalized(key.Value)] = key.Line
	}
}

// putNode takes a YAML scalar, list or map as the value of a setting.
func (l *loader) putNode(f *pflag.Flag, n *yaml.Node, origin string) {
	if text := ""; n.Kind == yaml.ScalarNode && n.Decode(&text) == nil {
		l.put(f, text, origin)
		return
	}
	k := kindOf(f)
	items, ok := itemsOf(n, k.shape)
	switch {
	case !ok && k.canonical == nil:
		l.fail(f, origin, "expected %s: a value that begins with [ or { belongs in quotes", expected(f))
	case !ok:
		l.fail(f, origin, "expected %s", expected(f))
	case len(items) == 0 && k.needsItem:
		l.fail(f, origin, "the list is empty: expected %s, or remove the setting to use its default", expected(f))
	default:
		l.given[f.Name] = given{strings.Join(items, ","), origin}
	}
}

// itemsOf returns the items of a list, or the entries of a map as KEY=VALUE. A list may hold such
// maps. An item with a comma is rejected, because Config would store it as two.
func itemsOf(n *yaml.Node, s shape) (items []string, ok bool) {
	isItem := func(n *yaml.Node) bool {
		return n.Kind == yaml.ScalarNode && !isNull(n) && strings.TrimSpace(n.Value) != "" && !strings.Contains(n.Value, ",")
	}
	if s == single || n.Kind == yaml.ScalarNode || (n.Kind == yaml.MappingNode && s != severalOrMap) {
		return nil, false
	}
	for i, child := range n.Content {
		switch child = resolved(child); {
		case n.Kind == yaml.SequenceNode && child.Kind == yaml.MappingNode:
			entries, ok := itemsOf(child, s)
			if !ok {
				return nil, false
			}
			items = append(items, entries...)
		case !isItem(child):
			return nil, false
		case n.Kind == yaml.MappingNode && i%2 == 1:
			items[len(items)-1] += "=" + child.Value
		default:
			items = append(items, child.Value)
		}
	}
	return items, true
}

// searchedLines bounds the search for a syntax error, which parses the file once per line.
const searchedLines = 1000

// leadingKey matches the key of a line, also if no colon follows it.
var leadingKey = regexp.MustCompile(`^\s*([\w-]+)\s*:?\s*`)

// explain names the line of a syntax error and its likely cause. The YAML library's message is not
// used: it speaks of tokens, and its line number is often off or missing. The line itself is not
// quoted, because it may hold a password.
func (l *loader) explain(text string) string {
	at, line := faultyLine(text)
	value := ""
	form := "write each setting as KEY: VALUE, such as node-id: 2"
	if m := leadingKey.FindStringSubmatch(line); m != nil {
		value = line[len(m[0]):]
		if f := l.lookup(m[1]); f != nil {
			form = fmt.Sprintf("write %s: and then %s", f.Name, expected(f))
		}
	}
	return fmt.Sprintf("line %d %s; %s", at, cause(line, value), form)
}

// faultyLine returns the line after the longest beginning of a text that is a YAML map.
func faultyLine(text string) (number int, line string) {
	lines := strings.SplitAfter(text, "\n")
	at := min(len(lines)-1, searchedLines)
	for ; at > 0; at-- {
		if _, _, ok := parseMap(strings.Join(lines[:at], "")); ok {
			break
		}
	}
	return at + 1, lines[at]
}

var (
	keyAndColon = regexp.MustCompile(`^\s*([\w-]+\s*:|-)\s`)
	needsQuotes = regexp.MustCompile("^[*&!%@`|>,?\\]}-]|:(\\s|$)")
)

// cause guesses why a line is not valid YAML. value is the part after the key.
func cause(line, value string) string {
	invisible := func(r rune) bool { return r != '\n' && r != '\t' && !unicode.IsPrint(r) }
	indent := line[:len(line)-len(strings.TrimLeft(line, " \t"))]
	switch {
	case !utf8.ValidString(line):
		return "is not UTF-8: save the file with that encoding"
	case strings.Contains(line, "\u00a0"):
		return "has a no-break space: replace it with a plain space"
	case strings.ContainsFunc(line, invisible):
		return "has an invisible character: retype the line"
	case strings.HasPrefix(line, "```"):
		return "(```) is a Markdown fence: remove it"
	case strings.Contains(indent, "\t"):
		return "is indented with a tab: YAML allows only spaces"
	case strings.HasPrefix(line[len(indent):], "//"), strings.HasPrefix(line[len(indent):], ";"):
		return "is not a YAML comment: comments begin with #"
	case !keyAndColon.MatchString(line + "\n"):
		return "has no key followed by a colon and a space"
	case strings.IndexAny(value, `"'`) == 0:
		return "has an unclosed quote, or a backslash between double quotes: use single quotes"
	case strings.IndexAny(value, "[{") == 0:
		return "has an unclosed bracket, or a value or item that belongs in quotes"
	case needsQuotes.MatchString(value):
		return "has a value with special characters, which belongs in quotes"
	}
	return "is not valid YAML: check its indentation and that of the line before"
}

// suggest names the setting that is closest to an unknown key.
func (l *loader) suggest(key string) string {
	best, fewest := "", 4
	l.known.VisitAll(func(f *pflag.Flag) {
		edits := distance(key[:min(len(key), 64)], f.Name)
		if strings.HasPrefix(key, f.Name) && strings.Contains(f.Name, "-") { // such as default-password for default-pass
			edits = min(edits, 3)
		}
		if edits < fewest && edits < len(f.Name)/2+1 {
			best, fewest = f.Name, edits
		}
	})
	if best == "" {
		return `"understudy help serve" lists the settings`
	}
	return "did you mean " + best + "?"
}

// distance returns the Levenshtein distance of two ASCII strings.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
