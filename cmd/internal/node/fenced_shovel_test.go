package node

import (
	"net/http"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestAFencedClusterWithAShovelStopsWriting(t *testing.T) {
	simulate(t, func(t *testing.T) {
		primary, _ := pair(t)
		n := start(t, primary)
		ready(t, n)
		const shovel = `{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`
		nodetest.Call(t, n, http.MethodPut, "/api/parameters/shovel/%2F/s", shovel, http.StatusCreated)
		shovelIs(t, n, "s", "runs", func(s api.Shovel) bool { return s.State == "running" })
		if a, err := n.site.Switch().Fence(t.Context(), fenceAt(t, n)); err != nil || !a.Fenced {
			t.Fatalf("%+v, %v", a, err)
		}
		entries := func() (sum uint64) {
			for _, s := range n.groups.Statuses() {
				sum += s.LastIndex
			}
			return sum
		}
		time.Sleep(10 * time.Second) // the shovel's sessions end
		before := entries()
		time.Sleep(time.Minute)
		if after := entries(); after != before {
			t.Errorf("the logs have grown from %d to %d entries", before, after)
		}
	})
}
