package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

// printVerdict prints the cluster's health: its problems, or else what could not be checked, or
// else "all is well".
func (c *client) printVerdict(s *api.Status) {
	for _, p := range s.Problems {
		fmt.Fprintf(c.out, "%s: %s (%s, since %s)\n  %s\n  %s\n",
			console.Cell(p.Severity), console.Cell(p.What), console.Cell(p.ID),
			console.Time(p.Since), console.Cell(c.named(p.Why)), console.Cell(c.named(p.Remedy)))
	}
	switch s.Verdict {
	case api.VerdictOK:
		fmt.Fprintln(c.out, "all is well")
	case api.VerdictUnknown:
		for _, text := range s.Unknown {
			fmt.Fprintln(c.out, "unknown: "+console.Cell(text))
		}
	}
	c.printNext(s.Problems)
	for _, p := range s.Accepted {
		fmt.Fprintf(c.out, "accepted: %s (%s)\n", console.Cell(p.What), console.Cell(p.ID))
	}
}

// printNext prints the command of the worst problem that has one.
func (c *client) printNext(problems []api.Problem) {
	i := slices.IndexFunc(problems, func(p api.Problem) bool { return p.Next != nil })
	if i < 0 {
		return
	}
	next, label := problems[i].Next, "next"
	if next.If == api.IfOtherSiteLost {
		label += ", only if the other site is lost"
	}
	if next.At == api.AtOtherSite {
		label += ", at the other site"
	}
	fmt.Fprintf(c.out, "%s: %s\n", label, console.Cell(c.named(next.String())))
}

// checkCodes are the exit codes of problems --check, as monitoring plugins have them.
var checkCodes = map[string]int{api.VerdictOK: 0, api.Warning: 1, api.Critical: 2, api.VerdictUnknown: 3}

// exitError ends the program with an exit code of its own.
type exitError struct {
	error
	code int
}

func problemsCommand() *cobra.Command {
	check := false
	cmd := verb("problems", "Show the cluster's problems and their remedies", cobra.NoArgs, func(c *client, _ []string) error {
		s, err := c.Verdict()
		switch {
		case err != nil && check:
			return exitError{err, checkCodes[api.VerdictUnknown]}
		case err != nil:
			return err
		case c.json:
			err = json.NewEncoder(c.out).Encode(s.Problems)
		default:
			c.printVerdict(&s)
		}
		if check && s.Verdict != api.VerdictOK {
			return exitError{fmt.Errorf("the verdict is %s", s.Verdict), cmp.Or(checkCodes[s.Verdict], checkCodes[api.VerdictUnknown])}
		}
		return err
	})
	cmd.Flags().BoolVar(&check, "check", false, "exit with 0 for ok, 1 for a warning, 2 for a critical problem, 3 for unknown or no answer")
	return cmd
}
