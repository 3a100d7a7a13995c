package main

import (
	"io"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
)

func TestMistakesInCommandsOfPlacementAreFoundBeforeAnyRequest(t *testing.T) {
	for line, want := range map[string]string{
		"groups move 1":                         "give FROM and TO",
		"groups move 1 2":                       "give FROM and TO",
		"groups move 1 2 3 --to 4":              "give FROM and TO",
		"groups move 1 --cancel --from 2":       "give FROM and TO",
		"groups move one 2 3":                   "not the number of a group",
		"groups move 1 2 three":                 "not a node id",
		"groups add 0":                          "not a number of groups",
		"groups add 5000":                       "not a number of groups",
		"groups add 2 --total 6":                "either COUNT or --total",
		"groups balance maybe":                  "neither on nor off",
		"nodes drain two":                       "not a node id",
		"nodes replace 2 2=127.0.0.1:7400":      "an id that the cluster has never had",
		"recover --group 1":                     "add --force",
		"recover --group 1 --force-new-cluster": "cannot be combined",
	} {
		cmd := root()
		args := append(strings.Fields(line), "--admin-url", "no request can go here")
		if args[0] == "recover" {
			args[len(args)-2], args[len(args)-1] = "--data", t.TempDir()
		}
		cmd.SetArgs(args)
		cmd.SetOut(io.Discard)
		if err := cmd.Execute(); !console.IsUsage(err) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want a usage error with %q", line, err, want)
		}
	}
}
