package tokenfile

import "strings"

// Parse returns the tokens in a file's text.
func Parse(text []byte) (tokens []string) {
	for line := range strings.Lines(strings.TrimPrefix(string(text), "\ufeff")) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			tokens = append(tokens, line)
		}
	}
	return tokens
}
