package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "runtests:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	divider := slices.Index(args, "--")
	if divider < 1 {
		return errors.New("usage: runtests TIER [FLAGS] -- PACKAGES")
	}
	existing, err := readInventory()
	if err != nil {
		return err
	}
	r, err := parseRest(restText, existing)
	if err != nil {
		return err
	}
	var dirs []string
	for _, name := range args[divider+1:] {
		dirs = append(dirs, dirOf(name))
	}
	selections, err := r.selections(args[0], dirs)
	for _, selected := range selections {
		err = errors.Join(err, goTest(slices.Concat(args[1:divider], selected)))
	}
	return err
}

func goTest(args []string) error {
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}
	ok := report(events, os.Stdout)
	if cmd.Wait() != nil || !ok {
		return errors.New("not every test ran and passed")
	}
	return nil
}

// event is a line of `go test -json`.
type event struct {
	Action     string
	Package    string
	ImportPath string // set in build events
	Test       string
	Elapsed    float64 // seconds
	Output     string
}

// summaryLines is how many lines of each failed test are repeated at the end, where a shortened log
// keeps them. A test's own message comes before the logs of its nodes.
const summaryLines = 8

// report prints each package's result, the output of failed tests, and a summary of failed and
// skipped tests. It returns whether every test ran and passed.
func report(events io.Reader, out io.Writer) bool {
	output := map[string]*strings.Builder{} // by package and test
	var skipped []string
	var summary strings.Builder
	failed := 0
	lines := bufio.NewScanner(events)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			fmt.Fprintln(out, lines.Text())
			continue
		}
		name := e.Package + e.ImportPath
		key := name + " " + e.Test
		switch {
		case e.Output != "":
			if output[key] == nil {
				output[key] = &strings.Builder{}
			}
			output[key].WriteString(e.Output)
			continue
		case e.Action == "skip" && e.Test != "":
			skipped = append(skipped, key)
		case e.Action == "fail" || e.Action == "build-fail":
			if e.Test == "" { // include the output of tests that a panic or timeout interrupted
				failed++
				key = name + " "
			}
			if o := output[key]; o != nil && e.Test != "" {
				first := slices.Collect(strings.Lines(o.String()))
				fmt.Fprintf(&summary, "FAILED %s\n%s", key, strings.Join(first[:min(len(first), summaryLines)], ""))
			}
			for k, o := range output {
				if k == key || (e.Test == "" && strings.HasPrefix(k, key)) {
					fmt.Fprint(out, o)
					delete(output, k)
				}
			}
		case e.Action == "pass" && e.Test == "":
			fmt.Fprintf(out, "ok    %s  %.1fs\n", name, e.Elapsed)
		default:
			if e.Action != "pass" {
				continue
			}
		}
		delete(output, key)
	}
	fmt.Fprint(out, summary.String())
	slices.Sort(skipped)
	for _, s := range skipped {
		fmt.Fprintln(out, "SKIPPED", s)
	}
	if len(skipped)+failed > 0 {
		fmt.Fprintf(out, "%d packages failed, %d tests were skipped\n", failed, len(skipped))
	}
	return len(skipped)+failed == 0 && lines.Err() == nil
}
