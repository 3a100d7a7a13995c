package store

import (
	"bytes"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/message"
)

func TestPinnedContentOutlivesItsLastReferenceUntilItIsUnpinned(t *testing.T) {
	for name, evacuatedFirst := range map[string]bool{"in the log": false, "evacuated": true} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, vfs.NewMem(), 1)
			want := r.content(300)
			r.apply(put(want, 1), put(r.content(20), 2))
			c := r.ref(1)
			r.g.o.Pinned = func(_ uint64, visit func(message.Loc, uint32)) { visit(c.loc, c.size) }
			if evacuatedFirst {
				r.evacuate(2)
				r.g.Round()
			}
			r.apply(del(1), del(2))
			if !evacuatedFirst {
				if references, _ := r.g.Live(0, 2); references != 1 {
					t.Fatalf("the log has %d live references, want the pinned one", references)
				}
				r.evacuate(2)
			}
			r.log.truncate(2)
			r.checkpoint()
			r.checkpoint()
			if b, err := r.g.Content(c.loc, c.size); err != nil || !bytes.Equal(b, want) {
				t.Fatalf("pinned content: %d bytes, %v", len(b), err)
			}
			r.g.o.Pinned = nil
			r.checkpoint()
			if n := r.moved(); n != 0 {
				t.Errorf("%d contents remain after the pin is gone", n)
			}
		})
	}
}
