package backup

import (
	"fmt"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

func TestABackupIsRestoredToANewClusterWithTheOriginalsState(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		client := nodetest.Dial(t, n)
		for i := range 10 {
			nodetest.Send(t, client, "work", fmt.Sprint(i))
		}
		b := take(t, o)
		if l := list(t, o.To); len(l) != 1 || l[0].State != Whole || l[0].ID != b.ID || l[0].Cluster != n.ClusterID() {
			t.Fatalf("%+v", l[0])
		}
		if faults, err := Verify(t.Context(), list(t, o.To)[0], func(int64, int64) {}); err != nil || len(faults) > 0 {
			t.Fatalf("%v, %v", faults, err)
		}
		want := map[uint64]string{}
		for _, g := range n.Groups() {
			want[g.Group] = g.Fingerprint
		}
		to, r := restoreTo(t, o.To, time.Time{})
		for _, g := range r.Groups {
			if g.Fingerprint != want[g.Group] {
				t.Errorf("group %d has fingerprint %s at entry %d, want %s", g.Group, g.Fingerprint, g.Index, want[g.Group])
			}
		}
		m := start(t, to)
		if m.ClusterID() != r.Cluster || m.ClusterID() == n.ClusterID() {
			t.Errorf("it is cluster %s", m.ClusterID())
		}
		other := nodetest.Dial(t, m)
		for i := range 10 {
			if body := nodetest.Take(t, other, "work"); body != fmt.Sprint(i) {
				t.Errorf("got %q, want %d", body, i)
			}
		}
	})
}
