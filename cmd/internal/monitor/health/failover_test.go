package health

import (
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

func TestEachStateOfAutomaticFailoverHasItsProblem(t *testing.T) {
	now, ok := time.Now(), api.FailoverWitness{State: api.WitnessOK}
	for _, c := range []struct {
		state *api.Failover
		want  string
	}{
		{nil, ""},
		{&api.Failover{Protected: true, Witness: ok}, ""},
		{&api.Failover{Since: now.UnixMilli(), Witness: ok}, "exposed warning"},
		{&api.Failover{Since: now.Add(-exposedCritical).UnixMilli(), Witness: ok}, "exposed critical"},
		{&api.Failover{Paused: true, Witness: ok}, "failover-paused warning"},
		{&api.Failover{Protected: true, Witness: api.FailoverWitness{State: api.WitnessUnreachable}}, "witness-silent warning"},
		{&api.Failover{Protected: true, Witness: api.FailoverWitness{State: api.WitnessRewound}}, "witness-rewound critical"},
		{&api.Failover{Protected: true, Witness: api.FailoverWitness{State: api.WitnessForeign}}, "witness-rewound critical"},
	} {
		var got []string
		for _, p := range automaticFailover(&Facts{Now: now, Link: Link{Automatic: c.state}}) {
			got = append(got, p.ID, p.Severity)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: %v, want %s", c.state, got, c.want)
		}
	}
}

func exposed(f *Facts) {
	f.Link.Automatic = &api.Failover{Summary: "its summary", Since: f.Now.UnixMilli(), Witness: api.FailoverWitness{State: api.WitnessOK}}
}

func witnessIs(state string) func(*Facts) {
	return func(f *Facts) {
		f.Link.Automatic = &api.Failover{
			Protected: true,
			Witness:   api.FailoverWitness{URL: "etcd://w:1/mq", State: state, Error: "its error"},
		}
	}
}

func contested(blocks bool) func(*Facts) {
	return func(f *Facts) { f.Link.Contest = &api.Contest{Reason: "its reason", Blocks: blocks} }
}
