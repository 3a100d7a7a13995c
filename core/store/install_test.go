package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestAnInstallThatCannotFinishKeepsTheOldState(t *testing.T) {
	source := newSource(t)
	stream := source.stream()
	for want, spoil := range map[string]func(*rig){
		errStaging.Error(): func(r *rig) { r.g.staging.Lock() },
		"row":              func(r *rig) { r.must(pebbleOf(r.db).Set(metaKey(rigGroup, metaStaged), []byte{0}, pebble.NoSync)) },
		"installing a snapshot": func(r *rig) {
			made := 0
			r.db.kind.make = func(uint64) machine {
				made++
				if made == 2 { // the first takes the old state's place during the load
					return unloadable{}
				}
				return newToy()
			}
		},
	} {
		r := newRig(t, vfs.NewMem(), 12)
		r.random(30, 50)
		before := r.g.Fingerprint()
		r.must(r.stage(stream))
		spoil(r)
		if err := r.g.Install(source.g.Applied()); !strings.Contains(fmt.Sprint(err), want) || r.g.Fingerprint() != before {
			t.Errorf("the install returns %v, want an error with %q and the old state", err, want)
		}
		r.g.staging.TryLock() // unless the case has locked it
		r.g.staging.Unlock()
		r.readable()
	}
}

// unloadable is a state machine that refuses every row.
type unloadable struct{ machine }

func (unloadable) Load(_, _ []byte) error { return errors.New("unreadable") }

func TestASecondSnapshotOrEvacuationIsRefusedWhileOneRuns(t *testing.T) {
	r := newRig(t, vfs.NewMem(), 12)
	r.g.staging.Lock()
	if err := r.g.Seed(t.Context(), strings.NewReader(""), nil); !errors.Is(err, errStaging) {
		t.Fatalf("the second snapshot gets %v", err)
	}
	r.g.staging.Unlock()
	r.random(30, 50)
	r.g.evac = &evacuation{finished: make(chan struct{})}
	done := make(chan error, 1)
	r.g.Evacuate(0, r.log.last, func(err error) { done <- err })
	if err := wait(t, done); !errors.Is(err, errEvacuating) {
		t.Errorf("the second evacuation gets %v", err)
	}
	r.g.evac = nil
}

func TestASnapshotEndsOnlyWithAllItsRowsAndContents(t *testing.T) {
	for _, counts := range [][2]uint64{{1, 0}, {0, 1}} {
		s := stager{expected: &census{}}
		if s.end(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, counts[0]), counts[1])) == nil {
			t.Errorf("an empty snapshot passes for one with %v rows and contents", counts)
		}
	}
}
