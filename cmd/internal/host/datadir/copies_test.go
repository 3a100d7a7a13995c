package datadir

import (
	"bytes"
	"errors"
	"os"
	"testing"
)

// CheckCopies does not run here, as in an offline tool or when it fails on a full disk.
func TestAFileThatAnOlderVersionHasRemovedStaysRemoved(t *testing.T) {
	const name, current = "rejoin.json", "0.6.0"
	for _, older := range []string{"0.2.0", "0.3.0", "0.4.0", "0.5.0"} {
		path := t.TempDir()
		start := func() *Dir {
			d, err := Open(nil, path, Program{Version: current, Level: tested.Level})
			check(t, err)
			check(t, d.Claim(Identity{NodeID: 1, Groups: 1}))
			return d
		}
		d := start()
		identity, err := d.ReadFile(IdentityFile)
		check(t, errors.Join(err, d.Replace(name, []byte("{}")), d.Close()))

		identity = bytes.Replace(identity, []byte(current), []byte(older), 1)
		check(t, errors.Join(os.WriteFile(d.Path(IdentityFile), identity, 0o644), os.Remove(d.Path(name))))

		for range 2 {
			check(t, start().Close())
		}
		if _, err := os.Stat(d.Path(name)); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after a downgrade to %s, the file is back (%v)", older, err)
		}
	}
}
