package process

import (
	"net"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

func TestShutDownSocketsEndsConnectionsAndListeners(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	served, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer served.Close() // the socket stays open, as in a process that cannot exit
	ShutDownSockets()
	if _, err := served.Write([]byte("x")); err == nil {
		t.Error("a client is still served")
	}
	if again, err := net.Dial("tcp", l.Addr().String()); err == nil {
		again.Close()
		t.Error("the port takes another client")
	}
}

func TestASignalThatFollowsAnotherAtOnceIsADuplicate(t *testing.T) {
	replay.Test(t, func(t *testing.T) {
		all := make(chan os.Signal)
		defer close(all)
		meant := make(chan os.Signal, 4)
		go dropDuplicates(all, meant)
		for i, c := range []struct {
			pause time.Duration
			total int
		}{{0, 1}, {0, 1}, {duplicateWindow - time.Millisecond, 1}, {time.Millisecond, 2}} {
			time.Sleep(c.pause)
			all <- syscall.SIGTERM
			synctest.Wait()
			if len(meant) != c.total {
				t.Fatalf("of %d signals %d count, want %d", i+1, len(meant), c.total)
			}
		}
	})
}
