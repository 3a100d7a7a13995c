package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/toolchain"
)

const (
	binaryDir = "bin/planted"
	logDir    = "bin/logs/planted"
)

// outcome is the result of one run of a test.
type outcome string

const (
	passed   outcome = "passes"
	failed   outcome = "fails"
	timedOut outcome = "times out"
	notRun   outcome = "does not run"
)

// found is the verdict on a bug that its test has found.
const found = "found"

func main() {
	names := strings.Fields(strings.ReplaceAll(strings.Join(os.Args[1:], " "), ",", " "))
	if err := run(names); err != nil {
		fmt.Fprintln(os.Stderr, "planted:", err)
		os.Exit(1)
	}
}

func run(names []string) error {
	all, err := readBugs()
	if err != nil {
		return err
	}
	bugs, err := selectBugs(all, names)
	if err != nil {
		return err
	}
	if err := errors.Join(os.MkdirAll(binaryDir, 0o755), os.MkdirAll(logDir, 0o755)); err != nil {
		return err
	}
	if err := build(all, bugs); err != nil {
		return err
	}
	return check(bugs)
}

// build compiles the tests of the selected bugs. It plants all bugs, so that Go's build cache serves
// every selection.
func build(all, selected []bug) error {
	files, err := plant(".", all)
	if err != nil {
		return err
	}
	overlay, err := writeOverlay(binaryDir, files)
	if err != nil {
		return err
	}
	built := map[string]bool{}
	for _, b := range selected {
		dir, _, _ := b.finder()
		if built[dir] {
			continue
		}
		built[dir] = true
		fmt.Fprintln(os.Stderr, "compiling the tests of", dir)
		cmd := exec.Command(toolchain.Go(), "test", "-c", "-vet=off", "-overlay", overlay, "-o", binaryOf(dir), "./"+dir)
		cmd.Stderr = os.Stderr
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("compile the tests of %s: %w", dir, err)
		}
	}
	return nil
}

func binaryOf(dir string) string { return filepath.Join(binaryDir, flatten(dir)+".test") }

// check runs each bug's test without and with the bug, and prints a table of the verdicts.
func check(bugs []bug) error {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "BUG\tRESULT\tTIME\tTEST")
	clean := map[string]outcome{} // the outcome without a bug, by test
	count := 0
	for _, b := range bugs {
		fmt.Fprintln(os.Stderr, "checking", b.Name)
		began := time.Now()
		var result string
		var err error
		if b.needsSearch() {
			result, err = search(b)
		} else {
			result, err = runOnce(b, clean)
		}
		if err != nil {
			return err
		}
		if strings.HasPrefix(result, found) {
			count++
		}
		fmt.Fprintf(table, "%s\t%s\t%.1fs\t%s\n", b.Name, result, time.Since(began).Seconds(), b.Test)
	}
	fmt.Fprintf(table, "%d of %d bugs were found; the tests' output is in %s\n", count, len(bugs), logDir)
	if err := table.Flush(); err != nil {
		return err
	}
	if count < len(bugs) {
		return errors.New("not every bug was found")
	}
	return nil
}

// runOnce returns the verdict on a bug. clean caches the outcomes without a bug, by test.
func runOnce(b bug, clean map[string]outcome) (result string, err error) {
	if clean[b.Test] == "" {
		clean[b.Test], _, err = runTest(b, "", b.Name+".clean.log")
	}
	if err != nil {
		return "", err
	}
	buggy, _, err := runTest(b, b.Name, b.Name+".log")
	return verdict(clean[b.Test], buggy), err
}

// verdict describes a bug by the outcomes of its test without and with it.
func verdict(clean, buggy outcome) string {
	switch {
	case clean != passed:
		return fmt.Sprintf("BROKEN: the test %s without the bug", clean)
	case buggy != failed:
		return fmt.Sprintf("MISSED: the test %s with the bug", buggy)
	}
	return found
}

// runTest runs a bug's test with the bug named switchedOn, which may be "", and saves the output.
func runTest(b bug, switchedOn, logName string) (result outcome, output []byte, err error) {
	dir, test, flags := b.finder()
	binary, err := filepath.Abs(binaryOf(dir))
	if err != nil {
		return "", nil, err
	}
	flags = append([]string{"-test.v", "-test.failfast", "-test.timeout=5m", "-test.run=^" + test + "$"}, flags...)
	cmd := exec.Command(binary, flags...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), switchVariable+"="+switchedOn)
	output, err = cmd.CombinedOutput()
	if err != nil && !errors.As(err, new(*exec.ExitError)) {
		return "", nil, err
	}
	return outcomeOf(test, output, err == nil), output, os.WriteFile(filepath.Join(logDir, logName), output, 0o644)
}

// outcomeOf classifies a run of a test by its verbose output, and by whether it exited with 0.
func outcomeOf(test string, output []byte, succeeded bool) outcome {
	switch {
	case bytes.Contains(output, []byte("panic: test timed out")):
		return timedOut
	case succeeded && bytes.Contains(output, []byte("--- PASS: "+test+" ")):
		return passed
	case !succeeded && bytes.Contains(output, []byte("=== RUN   "+test+"\n")):
		return failed
	}
	return notRun
}
