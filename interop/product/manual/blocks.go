package manual

import (
	"os"
	"path/filepath"
	"strings"
)

// block is a fenced part of a page.
type block struct {
	language string
	text     string
}

// first is its first line, by which the lists of the tests name it.
func (b block) first() string {
	line, _, _ := strings.Cut(b.text, "\n")
	return line
}

// pages are README and the manual, from this package's folder.
func pages() (map[string][]block, error) {
	paths, err := filepath.Glob("../../../docs/*.md")
	if err != nil {
		return nil, err
	}
	all := map[string][]block{}
	for _, path := range append(paths, "../../../README.md") {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		all[strings.TrimSuffix(filepath.Base(path), ".md")] = blocksOf(string(text))
	}
	return all, nil
}

func blocksOf(text string) (all []block) {
	for {
		_, rest, ok := strings.Cut(text, "\n```")
		if !ok {
			return all
		}
		language, rest, _ := strings.Cut(rest, "\n")
		body, after, _ := strings.Cut(rest, "\n```")
		all = append(all, block{language, body + "\n"})
		text = after
	}
}
