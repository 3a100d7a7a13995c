package standby

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
)

func TestADirectoryThatARejoinHasEmptiedStartsOnlyAsAStandby(t *testing.T) {
	fs := vfs.NewMem()
	if err := ExpectStandby(fs, "/data"); err != nil {
		t.Fatal(err)
	}
	dir, err := datadir.Open(fs, "/data", datadir.Program{})
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	for _, isStandby := range []bool{false, true} {
		_, err := FetchSeed(t.Context(), SeedOptions{Dir: dir, Config: &config.Config{NodeID: 1, Standby: isStandby}})
		if (err == nil) != isStandby {
			t.Errorf("a start with standby=%v returns %v", isStandby, err)
		}
	}
}
