//go:build interop

package growth

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/harness"
)

// Each new leader waits 4.5 s before it declares a node down. So elections keep the exclusive queue
// of a dead proxy's client locked, and that client must not get 405 meanwhile.
func TestADeclarationOutlastsElectionsAfterItsOwnersProxyDies(t *testing.T) {
	c, proxies := harness.StartWithProxies(t, harness.Options{Nodes: 3, Args: []string{"--groups", "1"}}, 2)
	lost, reconnected := openChannel(t, proxies[0], nil), openChannel(t, proxies[1], nil)
	_, err := lost.QueueDeclare("mine", false, false, true, false, nil)
	must(t, err)
	proxies[0].Kill9()
	declared := make(chan error, 1)
	go func() {
		_, err := reconnected.QueueDeclare("mine", false, false, true, false, nil)
		declared <- err
	}()
	for range 6 {
		time.Sleep(2 * time.Second)
		leader, _, err := c.WaitLeader(1, harness.Patience)
		must(t, err)
		_, err = c.Node(leader).Command(t.Context(), "members", "transfer-leader", "1", fmt.Sprint(leader%3+1))
		must(t, err)
	}
	select {
	case err := <-declared:
		must(t, err)
	case <-time.After(harness.Patience):
		t.Error("the declaration has no response")
	}
}
