package manual

import (
	"cmp"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// page is README or a page of the manual.
type page struct {
	path   string
	lines  []string
	blocks []*block
	steps  []step
}

// step is a part of a procedure: a code block, or a numbered step that begins with a link to
// another procedure.
type step struct {
	section string // the anchor of the heading above the step
	number  int    // of the list item that the step belongs to, or 0
	block   *block
	link    string // the linked section, as "page#anchor"
	from    int    // the first list item of the linked section, if the step says "from its step N"
}

// block is a fenced part of a page.
type block struct {
	language string
	text     string
	section  string // the anchor of the heading above it
	indent   string
	from, to int    // the lines between the fences are lines[from:to]
	output   *block // the expected output, if the page shows it
}

// first returns the block's first line that is not a comment. The tests' tables identify a block
// by a prefix of that line.
func (b *block) first() string {
	for line := range strings.Lines(b.text) {
		if !strings.HasPrefix(line, "#") {
			return strings.TrimSpace(line)
		}
	}
	return ""
}

// pages reads README and the manual. The keys are the file names without ".md".
func pages() (map[string]*page, error) {
	paths, err := filepath.Glob("../../../docs/*.md")
	if err != nil {
		return nil, err
	}
	all := map[string]*page{}
	for _, path := range append(paths, "../../../README.md") { // it replaces the contents page, which has no commands
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		all[pageName(path)] = parsePage(path, string(text))
	}
	return all, nil
}

func pageName(path string) string { return strings.TrimSuffix(filepath.Base(path), ".md") }

var (
	fence       = regexp.MustCompile("^( *)```(\\w*)$")
	linkedStep  = regexp.MustCompile(`^\d+\. \[[^]]+\]\(([\w-]+\.md)?(#[\w-]+)\)(?: from its step (\d+))?`)
	listItem    = regexp.MustCompile(`^(\d+)\. `)
	notInAnchor = regexp.MustCompile(`[^\w -]`)
)

// anchor returns the URL fragment that links to a heading's line.
func anchor(line string) string {
	words := notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimLeft(line, "# ")), "")
	return strings.ReplaceAll(words, " ", "-")
}

func parsePage(path, text string) *page {
	p := &page{path: path, lines: strings.Split(text, "\n")}
	var place step // the section and list item of the current line
	var open *block
	for i, line := range p.lines {
		switch m := fence.FindStringSubmatch(line); {
		case m != nil && open == nil:
			open = &block{language: m[2], section: place.section, indent: m[1], from: i + 1}
		case m != nil:
			open.to = i
			p.add(open, place)
			open = nil
		case open != nil:
			open.text += strings.TrimPrefix(line, open.indent) + "\n"
		case strings.HasPrefix(line, "#"):
			place = step{section: anchor(line)}
		case listItem.MatchString(line):
			place.number, _ = strconv.Atoi(listItem.FindStringSubmatch(line)[1])
			p.addLink(line, place)
		}
	}
	return p
}

func (p *page) add(b *block, place step) {
	if n := len(p.blocks); b.language == "text" && n > 0 && p.blocks[n-1].to+2 == b.from {
		p.blocks[n-1].output = b
		return
	}
	place.block = b
	p.blocks = append(p.blocks, b)
	p.steps = append(p.steps, place)
}

// addLink adds a step if the first line of a list item begins with a link to a section.
func (p *page) addLink(line string, place step) {
	m := linkedStep.FindStringSubmatch(line)
	if m == nil {
		return
	}
	place.link = pageName(cmp.Or(m[1], p.path)) + m[2]
	place.from, _ = strconv.Atoi(m[3])
	p.steps = append(p.steps, place)
}

// stepsOf returns the steps of a section, which is named as "page#anchor".
func stepsOf(all map[string]*page, section string) []step {
	name, heading, _ := strings.Cut(section, "#")
	if all[name] == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(all[name].steps), func(s step) bool { return s.section != heading })
}

// render returns the page with the present text of its expected outputs.
func (p *page) render() string {
	lines := slices.Clone(p.lines)
	for _, b := range slices.Backward(p.blocks) {
		if b.output == nil {
			continue
		}
		var shown []string
		for line := range strings.Lines(b.output.text) {
			shown = append(shown, strings.TrimRight(b.output.indent+line, " \n"))
		}
		lines = slices.Replace(lines, b.output.from, b.output.to, shown...)
	}
	return strings.Join(lines, "\n")
}
