package process

import (
	"syscall"
	"testing"
)

func TestTheThreadThatRestartsTheProcessHasItsParentDeathSignal(t *testing.T) {
	defer func(before int32) { parentDeathSignal = before }(parentDeathSignal)
	parentDeathSignal = int32(syscall.SIGURG) // a signal that the Go runtime ignores
	defer holdParentDeathSignal()()
	if got := threadDeathSignal(); got != parentDeathSignal {
		t.Errorf("the thread has the signal %d, want %d", got, parentDeathSignal)
	}
}
