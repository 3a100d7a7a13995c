package store

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// The golden file pins the keys and a group's metadata rows; the state row starts with the format
// version. Package core pins the state machine's rows.
func TestTheStoreLooksAsItsFormatSays(t *testing.T) {
	var now strings.Builder
	say := func(what string, b []byte) { fmt.Fprintf(&now, "%d %s %x\n", formatVersion, what, b) }
	for _, name := range []string{metaState, metaFloor, metaSwept, metaStaged} {
		say("key of "+name, metaKey(300, name))
	}
	say("key of a row", append(rowPrefix(300, 301), "row"...))
	say("key of a content", contentKey(300, 301, message.NewLoc(302, 303)))
	state := stateMeta{generation: 300, index: 301, term: 302, hash: 303}
	say("state", state.encode())
	state.conf = []byte("membership")
	say("state with a membership", state.encode())
	say("floor", encodeIndex(300))
	golden.Check(t, "testdata/store.golden", now.String())
}

// The golden file pins a snapshot's bytes, under the format version from its first line.
func TestASnapshotLooksAsItsFormatSays(t *testing.T) {
	var b bytes.Buffer
	s := snapshot{g: &Group{id: 300}, state: stateMeta{index: 301, term: 302, hash: 303, conf: []byte("membership")}}
	w := newStreamWriter(&b)
	for _, f := range []struct {
		kind       byte
		head, body []byte
	}{
		{frameHeader, s.header(), s.state.conf}, {frameRow, []byte("\x00\x00\x00\x03key"), []byte("value")},
		{frameContent, []byte("location"), []byte("content")},
	} {
		if err := w.frame(f.kind, f.head, f.body); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.end(1, 1); err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/snapshot.golden", fmt.Sprintf("%q %x\n", streamMagic, strings.TrimPrefix(b.String(), streamMagic)))
}
