package store

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core"
)

// Study loads a group's newest checkpoint from the store in dir, which no process may have open. It
// returns the state machine, to which the caller may apply later entries, and its applied index. It
// changes nothing on disk, and fails if the store is missing or Open would refuse it.
func Study(fs vfs.FS, dir string, group uint64) (m *core.Machine, applied uint64, err error) {
	p, err := openReadOnly(fs, dir)
	if err != nil {
		return nil, 0, fmt.Errorf("opening the store in %s to read it: %w", dir, err)
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	state, _, err := readState(p, group, metaState)
	if err != nil {
		return nil, 0, err
	}
	m = core.New(group)
	return m, state.index, loadRows(p, m, group, state.generation)
}

func openReadOnly(fs vfs.FS, dir string) (*pebble.DB, error) {
	return pebble.Open(dir, readOnlyOptions(fs))
}

func readOnlyOptions(fs vfs.FS) *pebble.Options {
	return &pebble.Options{
		FS:               tableFS{fs},
		ReadOnly:         true,
		ErrorIfNotExists: true,
		Logger:           quiet{},
		EventListener: &pebble.EventListener{
			DataCorruption: func(pebble.DataCorruptionInfo) {}, // the reader gets an error instead
		},
	}
}

// quiet is a Pebble logger that discards messages.
type quiet struct{}

func (quiet) Infof(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(format string, args ...any) {
	panic(fmt.Sprintf(format, args...)) // Pebble requires that Fatalf does not return
}
