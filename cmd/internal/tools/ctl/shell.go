package ctl

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
)

// Exit codes of a POSIX shell.
const (
	exitSyntax   = 2
	exitNotFound = 127
)

var (
	// shellToken matches an operator, a redirection, or a word that needs no expansion.
	shellToken  = regexp.MustCompile(`^[ \t]*(?:(&&|\|\||[;\n])|([12&]?> */dev/null\b|2>&1)|((?:'[^']*'|"[^"$\\\x60]*"|[\w@%+=:,./-])+))`)
	shellQuotes = regexp.MustCompile(`'[^']*'|"[^"]*"`)
)

// step is one command of a shell script, with the operator (&&, || or ;) before it.
type step struct {
	after               string
	words, redirections []string
}

// Shell stands in for /bin/sh in the image, which has no shell: container engines run a health
// check that is one string as sh -c STRING. It takes only commands joined by &&, || and ;, the
// command exit, and redirections to /dev/null. It returns the exit code.
func Shell(p Process, args []string) (code int) {
	var steps []step
	if len(args) == 2 && (args[0] == "-c" || args[0] == "-ec") {
		steps = parseShell(args[1])
	}
	if steps == nil {
		fmt.Fprintln(p.Stderr, `sh: this image has no shell; sh -c takes only plain commands joined by && or ||, such as "rabbitmq-diagnostics -q ping"`)
		return exitSyntax
	}
	for i, s := range steps {
		if (s.after == "&&" && code != 0) || (s.after == "||" && code == 0) {
			continue
		}
		if s.words[0] == "exit" {
			if len(s.words) == 1 {
				return code
			}
			code, err := strconv.Atoi(s.words[1])
			if err != nil {
				return exitSyntax
			}
			return code
		}
		if code = s.run(p); code != 0 && args[0] == "-ec" && (i+1 == len(steps) || steps[i+1].after == ";") {
			break
		}
	}
	return code
}

// parseShell returns the commands of a script, or nil if it needs a real shell.
func parseShell(script string) []step {
	steps := []step{{after: ";"}}
	for script = strings.TrimRight(script, " \t\n;"); script != ""; {
		m := shellToken.FindStringSubmatch(script)
		last := &steps[len(steps)-1]
		switch {
		case m == nil:
			return nil
		case m[3] != "":
			last.words = append(last.words, shellQuotes.ReplaceAllStringFunc(m[3], func(q string) string { return q[1 : len(q)-1] }))
		case m[2] != "":
			last.redirections = append(last.redirections, m[2])
		case last.words != nil:
			steps = append(steps, step{after: cmp.Or(strings.TrimSpace(m[1]), ";")})
		case m[1] != "\n":
			return nil
		}
		script = script[len(m[0]):]
	}
	if steps[len(steps)-1].words == nil {
		return nil
	}
	return steps
}

func (s step) run(p Process) int {
	if s.words[0] == "true" {
		return 0
	}
	cmd := exec.Command(s.words[0], s.words[1:]...)
	cmd.Stdin = p.Stdin
	cmd.Stdout = p.Stdout
	cmd.Stderr = p.Stderr
	for _, r := range s.redirections {
		switch {
		case r == "2>&1":
			cmd.Stderr = cmd.Stdout
		case r[0] == '2':
			cmd.Stderr = io.Discard
		case r[0] == '&':
			cmd.Stdout = io.Discard
			cmd.Stderr = io.Discard
		default:
			cmd.Stdout = io.Discard
		}
	}
	var exit *exec.ExitError
	switch err := cmd.Run(); {
	case errors.As(err, &exit):
		return exit.ExitCode() & 0xff // a signal gives -1
	case err != nil:
		fmt.Fprintf(p.Stderr, "sh: %s: not found; this image has only understudy, %s\n", s.words[0], strings.Join(Tools, ", "))
		return exitNotFound
	}
	return 0
}
