package losttail

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

func TestALargeLostMessageHasItsOwnPiecesOnly(t *testing.T) {
	// The body to reassemble is "abcde", in group 1. The publish command holds only "e"; the rest must
	// come from the parts logged before it.
	for name, c := range map[string]struct {
		pieces, otherGroup string
		complete           bool
	}{
		"alone":                         {pieces: "ab cd", complete: true},
		"after an abandoned message":    {pieces: "xx yyy ab cd", complete: true},
		"beside another group's":        {pieces: "ab cd", otherGroup: "xx yy", complete: true},
		"without its beginning":         {pieces: "cd"},
		"with pieces of the wrong size": {pieces: "xxx cd"},
		"without any piece":             {otherGroup: "ab cd"},
	} {
		x := reinjector{pieces: map[largeKey][][]byte{}}
		channel := entry.Ref{Session: 1, Epoch: 1, Channel: 1}
		for i, pieces := range []string{c.pieces, c.otherGroup} {
			for piece := range strings.FieldsSeq(pieces) {
				if err := x.piece(largeKey{group: uint64(i + 1), channel: channelOf(channel)}, []byte(piece)); err != nil {
					t.Fatal(err)
				}
			}
		}
		channel.Epoch++ // a sidecar has resumed the session
		pieces := x.takePieces(1, &entry.Publish{Ref: channel, Fragmented: true})
		body, complete := wholeBody(&message.Record{BodySize: 5, Body: []byte("e")}, pieces)
		if complete != c.complete || (complete && string(body) != "abcde") {
			t.Errorf("%s: the body is %q, and complete is %v", name, body, complete)
		}
		if want := len(strings.ReplaceAll(c.otherGroup, " ", "")); x.piecesBytes != want {
			t.Errorf("%s: %d bytes of pieces are still counted, want %d", name, x.piecesBytes, want)
		}
	}
}
