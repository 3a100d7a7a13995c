package replication

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestALargeBatchBecomesAnEntryInPlaceAndIsNeverOverwritten(t *testing.T) {
	g, _ := leading()
	header := byte('A')
	g.env.opts.Codec.AppendHeader = func(b []byte, _ int64) []byte { return append(b, header) }
	g.env.opts.Codec.AppendBatchHead = func(b []byte, node, incarnation, seq uint64, _ int) []byte {
		return append(b, byte(node), byte(incarnation), byte(seq))
	}
	s, long := g.submits, strings.Repeat("x", inPlaceBytes)
	g.me.incarnation = 7
	s.register(0)
	_ = s.submit([]byte("before"), 1, false)
	_ = s.submitJoined([][]byte{[]byte("head"), []byte(long)}, 1)
	_ = s.submit([]byte("after"), 1, false)
	g.flight = s.take(nil)
	term := func() (entries [][]byte) {
		g.lead.nodes[1] = &intake{incarnation: 7, next: 1}
		g.tell(1)
		for g.sendFlight(); len(g.lead.pending) > 0; {
			data, n := g.fill()
			g.packed(len(data), n)
			entries = append(entries, data)
		}
		return entries
	}
	entries := term()
	if len(entries) != 3 || &entries[1][4] != &g.flight[1].commands[0] {
		t.Fatalf("%d entries, or the long batch was copied", len(entries))
	}
	s.applied(slices.Clone(g.flight[1:2]))
	for range 2 {
		_ = s.submit(make([]byte, 100), batchCommands, false)
	}
	header = 'B'
	term()
	for i, want := range []string{"A\x01\x07\x01before", "A\x01\x07\x02head" + long, "A\x01\x07\x03after"} {
		if string(entries[i]) != want {
			t.Errorf("entry %d is %.20q, want %.20q", i, entries[i], want)
		}
	}
}

func TestLargeBatchesWaitBrieflyToBeSentTogether(t *testing.T) {
	join := func(s *submitter) { _ = s.submitJoined([][]byte{{1}}, 1) }
	for name, c := range map[string]struct {
		then func(*submitter)
		want int
	}{
		"another":            {join, 0},
		"what may wait too":  {func(s *submitter) { _ = s.submit([]byte{2}, 1, true) }, 0},
		"what is waited for": {func(s *submitter) { _ = s.submit([]byte{2}, 1, false) }, 2},
		"that and another": {func(s *submitter) {
			_ = s.submit([]byte{2}, 1, false)
			join(s)
		}, 3},
		"time": {func(*submitter) {
			time.Sleep(laterDelay)
			synctest.Wait()
		}, 1},
		"many others": {func(s *submitter) {
			for range joinedHeld {
				join(s)
			}
		}, joinedHeld + 1},
	} {
		replay.Test(t, func(t *testing.T) {
			in := newInbox()
			s := newSubmitter(in.signal, noTime)
			s.register(0)
			join(s)
			c.then(s)
			if got := len(s.take(nil)); got != c.want || len(in.wake) != min(c.want, 1) {
				t.Errorf("%s: %d batches go, want %d; %d wake-ups", name, got, c.want, len(in.wake))
			}
		})
	}
}

func TestLargeBatchesCountAgainstTheWindow(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		s := newSubmitter(func() {}, noTime)
		s.register(0)
		_ = s.submitJoined([][]byte{make([]byte, windowBytes)}, 1)
		time.AfterFunc(time.Second, func() { s.close(ErrUnregistered) })
		if err := s.submitJoined([][]byte{{1}}, 1); err == nil {
			t.Error("more than the window was taken")
		}
	})
}

func TestAFullBatchGetsHeadroomOnlyWhileItsNodeLeads(t *testing.T) {
	g, _ := bare(1)
	s := g.submits
	s.register(0)
	for _, change := range []func(){g.startLeading, g.stopLeading} {
		change()
		for _, letter := range "aabbcc" {
			_ = s.submit([]byte(strings.Repeat(string(letter), batchBytes/2+1)), 1, false)
		}
		taken := s.take(nil)
		if len(taken) != 3 {
			t.Fatalf("%d batches", len(taken))
		}
		for i, b := range taken {
			if string(b.commands) != strings.Repeat("abc"[i:i+1], batchBytes+2) || (b.roomy != nil) != (g.lead != nil) {
				t.Errorf("leading %v: batch %d is %.9q, in %d bytes with headroom", g.lead != nil, i, b.commands, len(b.roomy))
			}
		}
		s.applied(taken)
	}
}
