package settings_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
)

func TestScriptsAboutArguments(t *testing.T) {
	for _, name := range []string{"arguments", "queues", "exchangetypes", "duplicates", "groups", "streams", "timeouts_release"} {
		t.Run(name, func(t *testing.T) { coretest.RunScript(t, "../../testdata/"+name+".txt", nil) })
	}
}
