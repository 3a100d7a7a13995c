package annotation_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core/coretest"
)

func TestScriptsAboutAnnotations(t *testing.T) {
	for _, name := range []string{"deadletters", "letters", "remarks", "delays", "acquired", "moves"} {
		t.Run(name, func(t *testing.T) { coretest.RunScript(t, "../../testdata/"+name+".txt", nil) })
	}
}
