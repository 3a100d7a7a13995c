package transport

import (
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// answerAsOlder serves a connection as releases before feature.FloorRelease do, whose pongs have no flags. It counts
// all frames but pings.
func answerAsOlder(conn net.Conn, frames *atomic.Int32) {
	defer conn.Close()
	_, fr, err := (&Transport{opts: newEnd(2).opts}).receive(conn)
	for err == nil {
		var f Frame
		if f, err = fr.next(); f.Kind == kindPing {
			err = writeFrame(conn, Frame{Kind: kindPong})
		} else if err == nil {
			frames.Add(1)
		}
	}
}

func TestAPeerOfAnOlderReleaseIsNamedAndGetsNoFrame(t *testing.T) {
	older, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	var frames atomic.Int32
	serving.Go(func() {
		for conn, err := older.Accept(); err == nil; conn, err = older.Accept() {
			serving.Go(func() { answerAsOlder(conn, &frames) })
		}
	})
	t.Cleanup(func() {
		_ = older.Close()
		serving.Wait()
	})
	a := newEnd(1)
	a.start(t)
	a.SetPeer(2, older.Addr().String())
	eventually(t, "the refusal has the cause and the step", func() bool {
		if a.Send(2, Frame{Kind: Raft}) || a.Send(2, Frame{Kind: Raft, Urgent: true}) {
			t.Fatal("a frame is sent")
		}
		reason, _ := a.Refusal(2)
		return strings.Contains(reason, OlderRelease+": stop all nodes")
	})
	if !a.CutOff(2) || frames.Load() > 0 {
		t.Errorf("the peer has got %d frames, and is cut off: %v", frames.Load(), a.CutOff(2))
	}

	upgraded := newEnd(2)
	upgraded.start(t)
	a.SetPeer(2, upgraded.listener.Addr().String())
	eventually(t, "the upgraded peer gets frames", func() bool {
		a.Send(2, Frame{Kind: Raft})
		return len(upgraded.frames()) > 0 && !a.CutOff(2)
	})
}
