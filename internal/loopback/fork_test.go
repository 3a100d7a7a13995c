package loopback

import (
	"net"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
)

// Until its exec, a child process keeps every socket that was open at its fork.
func TestAnAddressIsFreeAlthoughProcessesStartMeanwhile(t *testing.T) {
	var done atomic.Bool
	var starters sync.WaitGroup
	defer starters.Wait()
	defer done.Store(true)
	for range 4 {
		starters.Go(func() {
			for !done.Load() {
				_ = exec.Command("true").Run() // only the fork matters
			}
		})
	}
	for range 60 {
		for _, address := range Addresses(t, 5) {
			l, err := net.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			_ = l.Close()
		}
	}
}
