package backup

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// damaging is a volume that changes one byte of each snapshot.
type damaging struct{ Place }

func (d damaging) Put(ctx context.Context, name string, from io.Reader, size int64) error {
	content, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	if strings.Contains(name, "/snapshot-") {
		content[len(content)/2] ^= 1
	}
	return d.Place.Put(ctx, name, bytes.NewReader(content), size)
}

func TestNoBackupIsRemovedForADamagedOne(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		start(t, c)
		o.Keep = 1
		good := take(t, o)
		failing := o
		failing.To = damaging{o.To}
		for _, follow := range []bool{false, true} {
			time.Sleep(time.Second) // backups are ordered by the second of their start
			failing.Follow = follow
			failing.Resumes = func(string) bool { return false }
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			_, err := Run(ctx, failing)
			cancel()
			if !follow && (err == nil || !strings.Contains(err.Error(), "older backups are kept")) {
				t.Errorf("the run returns %v", err)
			}
			if oldest := list(t, o.To)[0]; oldest.ID != good.ID {
				t.Fatalf("the only intact backup was removed; follow: %v", follow)
			}
		}
		if stored := len(list(t, o.To)); stored != 3 {
			t.Errorf("three runs have left %d backups", stored)
		}
		next := take(t, o)
		if left := list(t, o.To); len(left) != 1 || left[0].ID != next.ID {
			t.Errorf("after an intact backup, %d are left", len(left))
		}
	})
}
