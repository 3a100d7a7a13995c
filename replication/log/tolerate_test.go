package log

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/understudy-mq/understudy/internal/diskfault"
)

// promises is what a test's group has acknowledged.
type promises struct {
	hard    *raftpb.HardState
	entries []*raftpb.Entry // from index 1
}

// tolerant returns options with a Tolerance, which stores any loss.
func tolerant(t *testing.T, fs vfs.FS, loss *Loss) Options {
	o := testOptions(t, fs)
	o.SegmentBytes = 64 << 10
	o.Tolerance = &Tolerance{
		Groups:  []uint64{0, 1},
		Applied: func(uint64) (index, term uint64) { return 0, 0 },
		Accept: func(l Loss) error {
			*loss = l
			return nil
		},
	}
	return o
}

// writeHistory fills a log with entries of two groups, and with elections that replace uncommitted ones.
func writeHistory(t *testing.T, l *Log, random *rand.Rand) (groups [2]promises) {
	for range 40 {
		id := uint64(random.IntN(2))
		p := &groups[id]
		term, vote, commit := p.hard.GetTerm(), p.hard.GetVote(), p.hard.GetCommit()
		commit += random.Uint64N(uint64(len(p.entries)) - commit + 1)
		if term == 0 || random.IntN(5) == 0 {
			term++
			vote = 1 + random.Uint64N(3)
			p.entries = p.entries[:commit]
		}
		next := uint64(len(p.entries) + 1)
		added := testEntries(id, next, next+random.Uint64N(3), term, []int{0, 10, 10, 300, 300, 300, 2000, 20000}[random.IntN(8)])
		p.hard = makeHardState(term, vote, commit)
		p.entries = append(p.entries, added...)
		appendSync(t, l.Group(id), Write{HardState: p.hard, Entries: added})
	}
	return groups
}

// keptBy returns an error if a log contradicts the promises. After a reported loss, only its committed entries count.
func (p promises) keptBy(g *Group, lost bool) error {
	hard, _, _ := g.InitialState()
	last, _ := g.LastIndex()
	if lost {
		last = hard.GetCommit()
	} else if hard.GetTerm() != p.hard.GetTerm() || hard.GetVote() != p.hard.GetVote() || last != uint64(len(p.entries)) {
		return fmt.Errorf("no loss is reported, but the log has %v and %d entries, want %v and %d", hard, last, p.hard, len(p.entries))
	}
	for _, want := range p.entries[:last] {
		index := want.GetIndex()
		if term, err := g.Term(index); err == nil && term != want.GetTerm() {
			return fmt.Errorf("entry %d has term %d, want %d", index, term, want.GetTerm())
		}
		marked := g.log.Damaged() != nil
		got, err := g.Entries(index, index+1, 0)
		if (err != nil && (!isDamage(err) || !marked)) || (err == nil && !bytes.Equal(got[0].Data, want.Data)) {
			return fmt.Errorf("entry %d is wrong, or its damage was not found (%v)", index, err)
		}
	}
	return nil
}

func TestNoDamageSilentlyChangesAnEntryOrAVote(t *testing.T) {
	seeds := uint64(1000)
	if testing.Short() {
		seeds = 120
	}
	for seed := range seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		var loss Loss
		o := tolerant(t, vfs.NewMem(), &loss)
		l := mustOpen(t, o)
		groups := writeHistory(t, l, random)
		mustClose(t, l)
		kind := diskfault.Kind(seed) % diskfault.Kinds
		fault, err := diskfault.Strike(o.FS, o.Dir, kind, random)
		for start := 0; start < 3 && err == nil; start++ {
			if l, err = Open(o); err != nil {
				break
			}
			err = errors.Join(groups[0].keptBy(l.Group(0), loss.End), groups[1].keptBy(l.Group(1), loss.End))
			for _, s := range l.Damaged() {
				if start == 1 { // a rewrite may fail, but must do no harm
					_ = l.Rewrite(s.ID, func(group, index uint64) ([]byte, error) {
						return groups[group].entries[min(int(index), len(groups[group].entries))-1].Data, nil
					})
				}
			}
			mustClose(t, l)
		}
		if err != nil {
			t.Fatalf("seed %d, %s: %v", seed, fault, err)
		}
	}
}

func TestAFlippedBitInTheLastWriteBeforeACrashIsNotTakenForATornWrite(t *testing.T) {
	want := promises{makeHardState(2, 3, 0), testEntries(1, 1, 2, 2, 16)}
	files := killed(t, Write{HardState: want.hard, Entries: want.entries})
	whole := files[segmentName(1)]
	for at := headerBlock; at < len(bytes.TrimRight(whole, "\x00")); at++ {
		whole[at] ^= 1 << (at % 8)
		var loss Loss
		l := mustOpen(t, tolerant(t, diskOf(t, files), &loss))
		if err := want.keptBy(l.Group(1), loss.End); err != nil {
			t.Errorf("byte %d: %v", at, err)
		}
		mustClose(t, l)
		whole[at] ^= 1 << (at % 8)
	}
}

func TestATruncationInTheLastWriteBeforeACrashIsNotTakenForATornWrite(t *testing.T) {
	files := killed(t, Write{HardState: makeHardState(2, 3, 0), Entries: testEntries(1, 1, 2, 2, 16)})
	whole := files[segmentName(1)]
	for at := headerBlock; at < len(bytes.TrimRight(whole, "\x00")); at += 4 {
		files[segmentName(1)] = whole[:at]
		var loss Loss
		mustClose(t, mustOpen(t, tolerant(t, diskOf(t, files), &loss)))
		if !loss.End {
			t.Errorf("a truncation at byte %d is not reported", at)
		}
	}
}

func TestATornWriteOnAFullDiskIsNotTakenForATruncation(t *testing.T) {
	whole := killed(t, Write{Entries: testEntries(1, 1, 2, 2, 1000)})[segmentName(1)]
	for at := headerBlock + 3000; at >= headerBlock; at -= 500 {
		clear(whole[at:])
		var loss Loss
		o := tolerant(t, vfs.Default, &loss)
		o.Dir = t.TempDir()
		if err := errors.Join(os.WriteFile(filepath.Join(o.Dir, segmentName(1)), whole, 0o600), FreeUnused(o.FS, o.Dir)); err != nil {
			t.Fatal(err)
		}
		mustClose(t, mustOpen(t, o))
		if loss.End {
			t.Errorf("a write that ends at byte %d is reported: %v", at, loss.Cause)
		}
	}
}

func TestAnEntryIsMergedFromDamagedCopies(t *testing.T) {
	l := mustOpen(t, testOptions(t, vfs.NewMem()))
	want := testEntry(1, 1, 1, 3*chunkBytes)
	appendSync(t, l.Group(1), Write{Entries: []*raftpb.Entry{want}})
	l = reopen(t, l)
	defer mustClose(t, l)
	for _, c := range []struct {
		flipped          []int // one byte in each copy
		corrects, merges bool
	}{
		{[]int{5}, false, false}, {[]int{chunkBytes + 5}, true, true}, {[]int{3 * chunkBytes}, false, true},
		{[]int{5, chunkBytes}, false, true}, {[]int{5, 6}, false, false}, {[]int{5, 6, 7}, false, true}, {[]int{5, 5, 7}, false, false},
	} {
		var copies []Copy
		for _, at := range c.flipped {
			x, _ := l.Group(1).Copy(1)
			x.Payload[at] ^= 4
			if c.corrects {
				x.CorrectBits()
			}
			copies = append(copies, x)
		}
		if got := Merge(1, copies); (got != nil) != c.merges || (c.merges && !bytes.Equal(got.Data, want.Data)) {
			t.Errorf("%+v: got %d bytes", c, len(got.GetData()))
		}
	}
}
