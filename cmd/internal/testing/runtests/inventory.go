package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

const modulePrefix = "github.com/understudy-mq/understudy/"

// inventory has the names of the module's tests, by the directory of their package.
type inventory map[string][]string

var testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Fuzz|Example)\w*)\(`)

// readInventory finds the tests that need no build tag. It runs in the repository's root, and compiles nothing.
func readInventory() (inventory, error) {
	const format = `{{.ImportPath}} {{join .TestGoFiles " "}} {{join .XTestGoFiles " "}}`
	list, err := toolchain.Output(toolchain.Go(), "list", "-find", "-f", format, "./...")
	if err != nil {
		return nil, err
	}
	all := inventory{}
	for line := range strings.Lines(list) {
		fields := strings.Fields(line)
		dir := dirOf(fields[0])
		for _, file := range fields[1:] {
			tests, err := testsOfFile(filepath.Join(dir, file))
			if err != nil {
				return nil, err
			}
			all[dir] = append(all[dir], tests...)
		}
	}
	return all, nil
}

func testsOfFile(path string) (tests []string, err error) {
	text, err := os.ReadFile(path)
	for _, match := range testFunction.FindAllSubmatch(text, -1) {
		tests = append(tests, string(match[1]))
	}
	return tests, err
}

// dirOf returns the directory of a package that is given by its import path or as ./DIR.
func dirOf(name string) string { return filepath.Clean(strings.TrimPrefix(name, modulePrefix)) }
