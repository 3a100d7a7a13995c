package groupkey_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
)

func TestScriptsAboutMessageGroups(t *testing.T) {
	for _, name := range []string{"groups"} {
		t.Run(name, func(t *testing.T) { coretest.RunScript(t, "../../testdata/"+name+".txt", nil) })
	}
}
