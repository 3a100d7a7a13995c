package replication

import (
	"errors"
	"testing"
	"time"
)

// The disk watchdog must not end the process while the disk is merely full, however long that
// lasts.
func TestTheWatchdogToleratesAFullDisk(t *testing.T) {
	var fatal error
	o := Options{NodeID: 1, Dir: "somewhere", Fatal: func(err error) { fatal = err }}
	o.EnsureDefaults()
	n := newNode(o)
	defer n.cancel()
	beats := func(lasting time.Duration) {
		for range lasting / o.TickInterval {
			n.beat()
		}
	}
	n.diskWatchdog.asked.Add(1)
	n.diskFull(errors.New("full"))
	beats(2 * o.DiskSilence)
	n.diskFull(nil)
	beats(o.DiskSilence - o.TickInterval)
	if fatal != nil {
		t.Fatalf("a disk that was full, and has had less than %v since: %v", o.DiskSilence, fatal)
	}
	beats(2 * o.TickInterval)
	if fatal == nil {
		t.Error("a disk that has not answered for longer")
	}
}
