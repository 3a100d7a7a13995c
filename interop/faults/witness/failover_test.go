package witness

import (
	"strings"
	"testing"
)

func TestAnUnattendedFailoverWithEtcdLosesNothing(t *testing.T) {
	r := protectedPair(t, startEtcd)
	if out := r.must(first, "standby", "status"); !strings.HasPrefix(out,
		"protected: If this site is lost now, the other takes over and nothing is lost.") {
		t.Errorf("standby status begins otherwise:\n%s", out)
	}
	r.refuses(second, "--force", "standby", "promote")
	r.refuses(second, "is a standby", "failover", "pause")
	l := r.startTraffic()
	r.sites[first].KillAll()
	l.awaitFailover()
	l.verify()
	r.awaitOutput(second, "(automatic)", "standby", "promote")
	if n := r.metric(second, "understudy_link_failovers_total"); n != 1 {
		t.Errorf("%v failovers were counted", n)
	}
	r.restart(first)
	r.await(first, "superseded", func(s status) bool { return s.Fenced || s.Role == "standby" })
}
