package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/tools/deployment"
)

func TestTheStepsOfAReplacementKeepAQuorumAndAPrimary(t *testing.T) {
	for order, actions := range map[string][]string{
		"marked join.*retire.*restart.*password of admin":                   {deployment.Restart, deployment.Join, deployment.Remove},
		"switchover.*restart.*marked start.*permanently.*password of admin": {deployment.Restart, deployment.Start, deployment.Stop},
	} {
		r := deployment.Result{Renewed: true}
		for _, action := range actions {
			r.Changes = append(r.Changes, deployment.Change{Action: action})
		}
		var out strings.Builder
		if err := printDeployment(&out, r); err != nil || !regexp.MustCompile("(?s)"+order).MatchString(out.String()) {
			t.Errorf("the steps for %q are (error: %v)\n%s", actions, err, out.String())
		}
	}
}
