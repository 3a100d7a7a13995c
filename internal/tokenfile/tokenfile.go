package tokenfile

import (
	"strings"

	"github.com/understudy-mq/understudy/internal/textfile"
)

// Parse returns the tokens in a file's text.
func Parse(text []byte) (tokens []string) {
	for line := range strings.Lines(string(textfile.Decode(text))) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			tokens = append(tokens, line)
		}
	}
	return tokens
}
