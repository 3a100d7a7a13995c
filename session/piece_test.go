package session

import (
	"errors"
	"reflect"
	"testing"

	"github.com/understudy-mq/understudy/core/entry"
)

func TestAPieceIsEncodedTheSameWhetherItIsJoinedOrCopied(t *testing.T) {
	for _, joins := range []bool{false, true} {
		f := &fakeGroup{}
		s := attach(t, newBroker(f), f, &fakeEndpoint{}, 11)
		if !joins {
			s.exact = &Exact{Advance: func() *entry.Advance { return nil }}
		}
		want := []entry.Command{
			&entry.ChannelOpen{Ref: s.ref(1)}, &entry.Fragment{Ref: s.ref(1), Piece: []byte("abc")}, &entry.ChannelOpen{Ref: s.ref(2)},
		}
		s.Do(&entry.ChannelOpen{Ref: s.ref(1)})
		s.FragmentOf(1, [][]byte{[]byte("a"), nil, []byte("bc")})
		s.Do(&entry.ChannelOpen{Ref: s.ref(2)})
		if err := s.Flush(); err != nil || !reflect.DeepEqual(f.commands[1:], want) {
			t.Errorf("joins %v: %v, %v", joins, f.commands[1:], err)
		}
		f.err = errors.New("full")
		s.Fragment(1, []byte("d"))
		if !errors.Is(s.Flush(), f.err) {
			t.Errorf("joins %v: a piece is lost without a word", joins)
		}
	}
}
