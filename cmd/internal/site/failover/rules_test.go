package failover

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

func TestAForcedDisableIsWrittenToTheWitnessOnceItAnswers(t *testing.T) {
	s, _ := (&leaseWorld{now: modelNow}).sites()
	s.State.Settings.Enabled = false
	s.Guards = []entry.Guard{{Number: 2, Off: true}}
	n := Node{Known: leaseRecord, Leads: 1}
	if a := Decide(&s, &n, modelNow); a.Kind != Wait || !s.Retracts(n.Known) {
		t.Fatalf("without the witness, the primary decides %+v", a)
	}
	n.Contact = modelNow
	a := Decide(&s, &n, modelNow)
	if a.Kind != Write || a.Record.Protected() || !a.Record.Valid() || s.Retracts(a.Record) {
		t.Errorf("with the witness, the primary decides %+v", a)
	}
}

func TestALeaderChangeDoesNotRestartTheWaitForAWaiver(t *testing.T) {
	const now = time.Hour
	for _, c := range []struct {
		contact, leads Time
		want           bool
	}{
		{now - waiveAfter, now - DefaultAfter, true},
		{now - waiveAfter, now - time.Second, false},
		{now - waiveAfter + 1, 1, false},
		{0, now - DefaultAfter, false},
		{0, now - waiveAfter, true},
	} {
		if n := (Node{Contact: c.contact, Leads: c.leads}); n.stranded(now) != c.want {
			t.Errorf("%+v: the opposite holds", c)
		}
	}
}
