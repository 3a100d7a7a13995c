package backup

import (
	"bytes"
	"context"
	"io"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestABackupsAgeDoesNotDependOnTheClockOfItsHost(t *testing.T) {
	r := newRun(RunOptions{Pace: Pace{Renew: 24 * time.Hour}})
	defer r.cancel()
	for _, offset := range []time.Duration{-25 * time.Hour, 25 * time.Hour} {
		for age, want := range map[time.Duration]bool{time.Minute: false, 25 * time.Hour: true} {
			now := time.Now().Add(offset)
			x := &taking{watch: newWatch(nil, []string{"node"}), m: manifest{Began: now.Add(-age).UnixMilli()}}
			x.watch.nodes[0] = nodeStatus{BeatAnswer: wire.BeatAnswer{Now: now.UnixMilli()}, asked: time.Now()}
			if r.outdated(x) != want {
				t.Errorf("with clocks %v apart, a backup of %v: want outdated %v", offset, age, want)
			}
		}
	}
}

// endOnly is a storage in which every file is the same piece of log.
type endOnly struct {
	Place
	piece []byte
}

func (p endOnly) Open(context.Context, string) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(p.piece)), nil
}

func TestAnEarlierBackupWithEntriesThatTheClusterHasLostIsFound(t *testing.T) {
	at := func(index uint64) wire.Position { return wire.Position{Position: entry.Position{Index: index}} }
	earlier, later := made("a1", "a", "", 1, 5), made("a2", "a", "", 6, 7)
	text, err := new(piece).encode(&earlier.manifest, []wire.Position{at(100)})
	if err != nil {
		t.Fatal(err)
	}
	earlier.in = endOnly{piece: text}
	earlier.pieces = []pieceFile{{File: File{Name: pieceName("a1", 1, earlier.Until, text)}}}
	for index, want := range map[uint64]int{99: 1, 100: 0} {
		later.manifest.Seed.Files = []wire.SeedFile{{Position: at(index), Stamp: later.From.UnixMilli()}}
		if ahead := later.Ahead(t.Context(), []*Backup{earlier, later}); len(ahead) != want {
			t.Errorf("%d backups are ahead of a snapshot at entry %d, want %d", len(ahead), index, want)
		}
	}
}
