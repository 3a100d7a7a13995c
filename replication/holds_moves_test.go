package replication

import (
	"encoding/json"
	"testing"
	"time"
)

func TestAReplicaIsRetiredOnlyIfNoReaderDependsOnIt(t *testing.T) {
	at := func(first, after uint64) retained { return retained{first, map[string]uint64{"standby": after}} }
	const leaving = 3
	for name, c := range map[string]struct {
		logs map[uint64]retained
		may  bool
	}{
		"no reader":                           {map[uint64]retained{1: {First: 2}, 2: {First: 90}, leaving: {First: 2}}, true},
		"the reader has reached the new log":  {map[uint64]retained{1: at(2, 89), 2: at(90, 89), leaving: at(2, 89)}, true},
		"the reader is one entry short":       {map[uint64]retained{1: at(2, 88), 2: at(90, 88), leaving: at(2, 88)}, false},
		"only the old replica knows of it":    {map[uint64]retained{1: {First: 2}, 2: {First: 90}, leaving: at(2, 10)}, false},
		"the newest position counts":          {map[uint64]retained{1: at(2, 95), 2: at(90, 10), leaving: at(2, 10)}, true},
		"the old replica lacks the entry too": {map[uint64]retained{1: at(50, 10), 2: at(90, 10), leaving: at(50, 10)}, true},
		"it is down, and another has a copy":  {map[uint64]retained{1: at(2, 10), 2: at(90, 10)}, true},
		"it is down with the last copy":       {map[uint64]retained{1: at(50, 10), 2: at(90, 10)}, false},
		"no other replica answers":            {map[uint64]retained{leaving: {First: 2}}, false},
	} {
		for _, voters := range [][]uint64{{1, 2}, {1, 2, leaving}} {
			if err := mayRetire(c.logs, voters, leaving, func(string) bool { return true }); (err == nil) != c.may {
				t.Errorf("%s, with the voters %v: %v", name, voters, err)
			}
		}
		if err := mayRetire(c.logs, []uint64{1, 2}, leaving, func(string) bool { return false }); err != nil && len(c.logs) > 1 {
			t.Errorf("%s, but that reader does not count: %v", name, err)
		}
	}
}

func TestANewReplicaReportsRetentionAsLostOnlyOnceItHasEnded(t *testing.T) {
	r := newHoldsRig(t)
	groups, firsts := []uint64{1}, map[uint64]uint64{1: 500}
	r.note("standby", 0, 1, 100)
	r.observe(groups, nil)
	r.observe(groups, firsts)
	r.pass(time.Hour)
	r.observe(groups, firsts)
	if r.one(500).State == HoldLost {
		t.Error("the entries are lost although the older replicas retain them")
	}
	r.pass(time.Second)
	r.observe(groups, firsts)
	r.note("standby", 0, 1, 100)
	r.observe(groups, firsts)
	if r.one(500).State != HoldLost {
		t.Error("the entries are not lost although the older replicas may have gone")
	}
}

func TestANewGroupIsRetainedFromItsStartForEveryReader(t *testing.T) {
	r := newHoldsRig(t)
	r.reserve("backup", 0, map[uint64]uint64{1: 100})
	r.added(2)
	r.reserve("backup", 0, map[uint64]uint64{1: 200})
	if !r.needs(2, firstIndex+1) {
		t.Error("a reader that does not know the group yet has released its log")
	}
}

func TestALateReportDoesNotRenewAReservationThatHasEnded(t *testing.T) {
	r := newHoldsRig(t)
	data, _ := json.Marshal(reservation{Name: "backup", After: map[uint64]uint64{1: 100}})
	for i, verb := range []uint64{relayReserve, relayUnhold, relayReserve} {
		if err := r.adopt(relayed{verb: verb, data: data}); err != nil || r.needs(1, 200) != (i == 0) {
			t.Errorf("after report %d the log is retained: %v, %v", i, r.needs(1, 200), err)
		}
	}
}
