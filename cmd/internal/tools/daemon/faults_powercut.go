//go:build powercut

package daemon

import (
	"bytes"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/cmd/internal/host/process"
	"github.com/understudy-mq/understudy/cmd/internal/node"
	"github.com/understudy-mq/understudy/internal/testing/powercut"
)

// disk returns a file system for the data directory on which a test can discard unsynced writes.
func disk(data string) (vfs.FS, error) { return powercut.Open(data) }

// boot returns a boot ID that changes with each simulated power cut.
func boot(data string) string { return process.CacheID(data) + " " + powercut.Boot(data) }

// withFaults lets a black-box test that sets POWERCUT_FAULTS cause faults through two files next to
// the data directory. DATA.clock has an offset for the wall clock. While DATA.stall exists,
// applying a command that contains its text does not finish.
func withFaults(o node.Options) node.Options {
	if os.Getenv("POWERCUT_FAULTS") == "" {
		return o
	}
	read := func(fault string) []byte {
		text, _ := os.ReadFile(o.Config.Data + "." + fault) // a missing file means no fault
		return text
	}
	o.Wall = func() time.Time {
		offset, _ := time.ParseDuration(string(read("clock")))
		return time.Now().Add(offset)
	}
	o.BeforeCommand = func(commands []byte) {
		for text := read("stall"); len(text) > 0 && bytes.Contains(commands, text); text = read("stall") {
			time.Sleep(100 * time.Millisecond)
		}
	}
	return o
}
