package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/platform"
)

func TestTheSocketIsPrivateAtAnyPathAndLeavesNothingBehind(t *testing.T) {
	for _, name := range []string{"short", strings.Repeat("long", 50)} {
		path := filepath.Join(t.TempDir(), name)
		d, err := Open(nil, path, Program{})
		if err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second round finds a stale socket file, as after a crash
			l, err := d.Listen(platform.System{})
			if err != nil {
				t.Fatal(err)
			}
			if info, err := os.Stat(d.Path(SocketFile)); err != nil || info.Mode() != os.ModeSocket|0o600 {
				t.Errorf("the socket is %v, %v: want access for its owner only", info, err)
			}
			conn, err := Dial(t.Context(), path)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = conn.Close(), l.Close()
		}
		if err := d.refuseOccupied(); err != nil {
			t.Errorf("a socket prevents a restore: %v", err)
		}
		_ = d.Close()
		if _, err := Dial(t.Context(), path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("after Close: %v, want no socket", err)
		}
	}
}
