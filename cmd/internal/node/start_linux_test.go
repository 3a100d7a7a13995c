package node

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// openFiles returns this process's open files below a directory.
func openFiles(t *testing.T, dir string) (open []string) {
	descriptors, err := filepath.Glob("/proc/self/fd/*")
	succeed(t, err)
	for _, fd := range descriptors {
		if path, _ := os.Readlink(fd); strings.HasPrefix(path, dir) {
			open = append(open, path)
		}
	}
	return open
}

// Simulate fails if a goroutine leaks, and the next start fails if a port or the directory's lock
// leaks.
func TestAStartThatFailsAtAnyStepLeavesNothingOpen(t *testing.T) {
	planted := errors.New("planted")
	for taken := range len(new(Node).startSteps(t.Context())) + 1 {
		nodetest.Simulate(t, func(t *testing.T) {
			o := options(t, settings(t, 1))
			o.FS = nil
			dir, err := datadir.Open(o.FS, o.Config.Data, o.program())
			succeed(t, err)
			succeed(t, dir.PrepareToWrite())
			n := newNode(o, dir)
			steps := append(n.startSteps(t.Context())[:taken], func() error {
				time.Sleep(5 * time.Second) // so that everything that has started is at work
				if len(openFiles(t, o.Config.Data)) == 0 {
					t.Error("the test does not even see the lock")
				}
				return planted
			})
			if err := n.take(t.Context(), steps); err.Error() != planted.Error() {
				t.Errorf("after %d steps: %v", taken, err)
			}
			if open := openFiles(t, o.Config.Data); len(open) > 0 {
				t.Errorf("after %d steps these files are open: %v", taken, open)
			}
			ready(t, startWith(t, o))
		})
	}
}
