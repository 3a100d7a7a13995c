package main

import (
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
)

// help writes the shell completions and the man page to r.work. The page is generated from the
// tables in docs/reference.md.
func (r *release) help() error {
	root := &cobra.Command{Use: program}
	return errors.Join(
		root.GenBashCompletionFileV2(filepath.Join(r.work, "completion.bash"), true),
		root.GenZshCompletionFile(filepath.Join(r.work, "completion.zsh")),
		root.GenFishCompletionFile(filepath.Join(r.work, "completion.fish"), true),
		r.page(filepath.Join(r.work, program+".1.gz")))
}

func (r *release) page(path string) error {
	reference, err := os.ReadFile(filepath.Join(r.source, "docs", "reference.md"))
	if err != nil {
		return err
	}
	page, err := template.ParseFiles("files/understudy.1")
	if err != nil {
		return err
	}
	commands := rows(string(reference), "commands")
	settings := rows(string(reference), "settings")
	if commands == nil || settings == nil {
		return fmt.Errorf("docs/reference.md has %d commands and %d settings: run make reference", len(commands), len(settings))
	}
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	packed, err := gzip.NewWriterLevel(f, gzip.BestCompression)
	if err != nil {
		return err
	}
	return errors.Join(page.Execute(packed, map[string]any{
		"Date": r.at.Format("2006-01-02"), "Version": roff.Replace(r.version), "Commands": commands, "Settings": settings,
	}), packed.Close(), f.Close())
}

// roff converts text of the manual for man(1).
var roff = strings.NewReplacer(`\|`, "|", `\`, `\e`, "-", `\-`, "`", "", "[settings](#settings)", "see SETTINGS")

// rows returns the table cells of a generated part of the manual, without the header rows.
func rows(text, part string) (all [][]string) {
	_, text, _ = strings.Cut(text, "<!-- "+part+" -->")
	text, _, _ = strings.Cut(text, "<!-- end of "+part+" -->")
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "| `") {
			cells := strings.Split(strings.Trim(line, "| \n"), " | ")
			for i, c := range cells {
				cells[i] = roff.Replace(strings.TrimSpace(c))
			}
			all = append(all, cells)
		}
	}
	return all
}
