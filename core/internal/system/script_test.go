package system_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
)

func TestScriptsAboutVhosts(t *testing.T) {
	for _, name := range []string{"vhosts"} {
		t.Run(name, func(t *testing.T) { coretest.RunScript(t, "../../testdata/"+name+".txt", nil) })
	}
}
