package fair

import (
	"net"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

type socket struct {
	net.Conn
	from   net.Addr
	closed bool
}

func (s *socket) RemoteAddr() net.Addr { return s.from }

func (s *socket) Close() error {
	s.closed = true
	return nil
}

// A letter is a connection from the source of that letter, and a capital is a busy one. A dot lets
// the grace pass. In the result, an underscore replaces the connection that gave way.
func TestWhichConnectionGivesWay(t *testing.T) {
	for _, c := range []struct{ before, newcomer, after string }{
		{"", "a", ""},
		{"aaaa", "a", "aaaa"},
		{"aaaa.", "a", "_aaa."},
		{"aaaa", "b", "_aaa"},
		{"abcd", "e", "abcd"},
		{"Ab.CD", "e", "A_.CD"},
		{"abbc", "a", "abbc"},
		{"AAAA.", "a", "AAAA."},
		{"AAAA", "b", "AAA_"},
		{"AAaA", "b", "AA_A"},
		{"bb.AAA", "a", "bb.AAA"},
		{"bb.AAA", "c", "bb.AA_"},
		{"AAABCD.", "e", "AAABCD."},
	} {
		replay.Test(t, func(t *testing.T) {
			var room Room
			sockets := map[int]*socket{}
			for i, letter := range c.before {
				if letter == '.' {
					time.Sleep(grace)
					continue
				}
				sockets[i] = &socket{from: peer(int(strings.ToLower(c.before)[i]))}
				place := room.Enter(sockets[i])
				if letter < 'a' {
					place.SetBusy()
				}
			}
			displaced := room.Displace(peer(int(c.newcomer[0]))) != nil
			after := []byte(c.before)
			for i, s := range sockets {
				if s.closed {
					after[i] = '_'
				}
			}
			left := len(sockets) - strings.Count(c.after, "_")
			if string(after) != c.after || displaced != (c.after != c.before) || room.Len() != left {
				t.Errorf("%q and the newcomer %s: %q with %d left, want %q", c.before, c.newcomer, after, room.Len(), c.after)
			}
		})
	}
}

func TestAConnectionCountsUnderItsNewSourceAndIsSafeOnceItHasLeft(t *testing.T) {
	var room Room
	sockets := []*socket{{from: peer(1)}, {from: peer(1)}, {from: peer(1)}}
	var places []*Place
	for _, s := range sockets {
		place := room.Enter(s)
		place.SetSource(source(2))
		places = append(places, place)
	}
	places[0].Leave()
	places[0].SetBusy()
	places[0].Evict()
	if room.Displace(peer(1)) != sockets[1] || sockets[0].closed || !sockets[1].closed || room.Len() != 1 {
		t.Fatalf("the first sockets are %+v and %+v, and %d are left", sockets[0], sockets[1], room.Len())
	}
	<-places[1].Evicted()
}
