package loadgen

import (
	"encoding/binary"
	"testing"
)

func TestABodyOfAnotherSizeOrOutOfItsOrderIsRefused(t *testing.T) {
	l := Traffic{Bytes: 16}
	body := make([]byte, 16)
	binary.BigEndian.PutUint64(body, 100)
	if at, err := l.Examine(body, 99); err != nil || at != 100 {
		t.Errorf("a good body: %d, %v", at, err)
	}
	if _, err := l.Examine(body, 101); err == nil {
		t.Error("out of order and taken")
	}
	if _, err := l.Examine(body[:15], 0); err == nil {
		t.Error("too short and taken")
	}
}

func TestAWindowBlocksAtItsSizeAndReleasesWaitersWhenItEnds(t *testing.T) {
	w := NewWindow(2)
	for range 2 {
		if !w.Enter(nil) {
			t.Fatal("no room in an empty window")
		}
	}
	idle, entered := make(chan struct{}), make(chan bool)
	go func() { entered <- w.Enter(func() { close(idle) }) }()
	<-idle // it has to wait
	select {
	case <-entered:
		t.Fatal("a third found room")
	default:
	}
	w.Leave(1)
	if !<-entered {
		t.Fatal("ended")
	}
	go func() { entered <- w.Enter(func() {}) }()
	w.End()
	if <-entered {
		t.Fatal("entered a window that has ended")
	}
}
