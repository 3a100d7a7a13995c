package store

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/diskfault"
)

func TestADamagedTableDoesNotReplaceTheLog(t *testing.T) {
	const body = "Zq8#kW1!xV5@"
	for _, damaged := range []bool{false, true} {
		b := newStreams(t, vfs.NewMem())
		b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "one", nil, body)})
		index := b.log.last
		b.evacuate(index + 1)
		b.restart()
		if damaged {
			corrupt(t, b.fs, b.dir, []byte(body))
		}
		if b.g.Replaces(index, index) == damaged || b.g.Replaces(2, 2) == damaged || !b.g.Replaces(index+1, index+1) {
			t.Errorf("the answers are wrong with damaged = %v", damaged)
		}
	}
}

func TestOnlyTheCurrentManifestGetsAMarkerAgain(t *testing.T) {
	b := newStreams(t, vfs.NewMem())
	for range 3 {
		b.checkpoint()
		marked := listInOrder(b.fs, b.dir)
		unmarked := slices.DeleteFunc(slices.Clone(marked), func(name string) bool { return strings.HasPrefix(name, syncedPrefix) })
		current := b.fs.PathBase(b.db.manifest.Load().path)
		for _, names := range [][]string{marked, unmarked} {
			if !isCurrent(current, names) {
				t.Errorf("%s is refused among %v", current, names)
			}
			names = slices.DeleteFunc(names, func(name string) bool { return name == current })
			for _, name := range names {
				if strings.HasPrefix(name, manifestPrefix) && isCurrent(name, names) {
					t.Errorf("%s is accepted among %v", name, names)
				}
			}
		}
		b.restart()
	}
}

func TestAManifestIsOutdatedAfterALaterStart(t *testing.T) {
	names := []string{"MANIFEST-000001", "MANIFEST-000007", "OPTIONS-000003", "OPTIONS-000009", "OPTIONS-000015"}
	for _, manifest := range names[:2] {
		if isCurrent(manifest, names) {
			t.Errorf("%s is accepted", manifest)
		}
	}
}

func TestStreamsCountAsIntactOnlyAfterTheyWereRead(t *testing.T) {
	for _, damaged := range []bool{false, true} {
		b := newStreams(t, vfs.NewMem())
		b.do(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "s", nil, "body")})
		b.checkpoint()
		b.restart()
		if damaged {
			text, err := diskfault.Strike(b.fs, b.db.o.Streams, diskfault.FlipBit, rand.New(rand.NewPCG(1, 0)))
			b.must(err)
			t.Log(text)
		}
		if b.g.HasIntactStreams() == damaged || (b.g.Files().Missing() != nil) != damaged {
			t.Errorf("the answer is wrong with damaged = %v, or the gaps are: %v", damaged, b.g.Files().Missing())
		}
	}
}
