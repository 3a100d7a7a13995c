package replication

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/internal/replay"
)

// One tenant floods a group through many connections, and another submits as much at a time through one.
func TestAFloodSaturatesTheGroupButDelaysAnotherTenantOnlyBriefly(t *testing.T) {
	const rate, connections, probes = 20 << 20, 500, 5
	for _, size := range []int{bulkSubmitBytes / 4, 4 * bulkSubmitBytes} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			replay.Test(t, func(t *testing.T) {
				s := newSubmitter(func() {}, noTime)
				s.register(0)
				defer s.close(ErrUnregistered)
				submit := func(tenant string, commands []byte) error {
					end := s.awaitTurn(tenant, len(commands))
					defer end(len(commands))
					runtime.Gosched() // other connections may run between a turn and its submit
					return s.submit(commands, 1, false)
				}
				flood := make([]byte, size)
				for range connections {
					go func() {
						for submit("flood", flood) == nil {
						}
					}()
				}
				var flying []batch
				for range probes {
					synctest.Wait()
					began := time.Now()
					go submit("quiet", bytes.Repeat([]byte{1}, size))
					for applied := false; !applied; flying = flying[1:] {
						synctest.Wait()
						if flying = s.take(flying); len(flying) == 0 {
							t.Fatal("the group runs out of work")
						}
						time.Sleep(time.Second * time.Duration(len(flying[0].commands)) / rate)
						applied = bytes.IndexByte(flying[0].commands, 1) >= 0
						s.applied(flying[:1])
					}
					if waited := time.Since(began); waited > 3*bulkHorizon {
						t.Errorf("the other tenant has waited %v", waited)
					}
				}
			})
		})
	}
}
