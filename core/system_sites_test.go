package core_test

import (
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

func TestTheListOfSitesTakesOnlyNewerRevisions(t *testing.T) {
	d := coretest.New(t)
	for _, step := range [][2]string{{"02 b", "02 b"}, {"02 c", "02 b"}, {"01 c", "02 b"}, {"03 a", "03 a"}} {
		d.Control(&entry.Parameter{Name: core.ParameterSites, Value: step[0]})
		if got := d.Machine.Parameter("", core.ParameterSites); got != step[1] {
			t.Errorf("after %q, the value is %q", step[0], got)
		}
	}
}
