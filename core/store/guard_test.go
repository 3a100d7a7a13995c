package store

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// The node must learn at once that automatic failover makes it wait for the standby. Otherwise
// stream consumers would get later entries' messages before the standby has them.
func TestAGuardIsReportedBeforeTheNextEntryIsApplied(t *testing.T) {
	b := newBroker(t, vfs.NewMem())
	data := coretest.Entry(1, entry.Batch{
		Commands: encode(&entry.LevelRaise{Level: 3}, &entry.LinkGuard{Guard: entry.Guard{Number: 1}}),
	})
	b.must(b.g.Apply(b.log.append(data), 1, data))
	if !slices.ContainsFunc(b.fx, setsGuard) {
		t.Errorf("the effects before the end of the run are %+v", b.fx)
	}
}
