package policies_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
)

func TestScriptsAboutPolicies(t *testing.T) {
	for _, name := range []string{"policies", "traces"} {
		t.Run(name, func(t *testing.T) { coretest.RunScript(t, "../../testdata/"+name+".txt", nil) })
	}
}
