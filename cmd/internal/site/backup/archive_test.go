package backup

import (
	"archive/tar"
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestOnlyAnIntactArchiveLeavesFiles(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		nodetest.Send(t, nodetest.Dial(t, start(t, c)), "work", "1")
		var sent, escaping bytes.Buffer
		outside := &tar.Header{Name: newID(time.Now()) + "/../../manifest"}
		if err := errors.Join(Send(t.Context(), o, &sent), tar.NewWriter(&escaping).WriteHeader(outside)); err != nil {
			t.Fatal(err)
		}
		if _, err := Receive(t.Context(), o, &escaping); err == nil || !strings.Contains(err.Error(), "unexpected file") {
			t.Errorf("a file outside the backup returns %v", err)
		}
		intact := bytes.TrimRight(sent.Bytes(), "\x00")
		broken := [][]byte{bytes.Clone(intact)}
		broken[0][520]++ // in the first snapshot
		for size := 0; size < len(intact); size += 256 {
			broken = append(broken, intact[:size])
		}
		for _, archive := range broken {
			if _, err := Receive(t.Context(), o, bytes.NewReader(archive)); err == nil || len(list(t, o.To)) > 0 {
				t.Fatalf("a broken archive of %d bytes is accepted or leaves files: %v", len(archive), err)
			}
		}
		if _, err := Receive(t.Context(), o, &sent); err != nil {
			t.Fatal(err)
		}
		wantRestored(t, o.To, time.Time{}, "1")
	})
}

func TestADownloadShowsProgressOnlyWhileTheMeasuringAdvances(t *testing.T) {
	var sent bytes.Buffer
	a := &archive{to: &sent, tar: tar.NewWriter(&sent)}
	for _, measured := range []int64{5, 5, 9} {
		a.noted = time.Time{}
		a.noteProgress(measured, 0)
	}
	var shown []int64
	r := newRun(RunOptions{Progress: func(done, _ int64) { shown = append(shown, done) }})
	defer r.cancel()
	if _, names, _ := r.unpack(t.Context(), tar.NewReader(&sent)); len(names) > 0 || !slices.Equal(shown, []int64{5, 9}) {
		t.Errorf("the receiver has stored %q, and shown %v", names, shown)
	}
}
