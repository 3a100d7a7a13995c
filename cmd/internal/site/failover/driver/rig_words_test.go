package driver

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups/groupstest"
	"github.com/understudy-mq/understudy/cmd/internal/site/failover"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/link/wire"
)

// given changes the rig as the words say.
func (r *rig) given(words string) {
	for word, v := range facts.Words(words) {
		if !r.givenState(word, v) && !r.givenRecord(word, v) && !r.givenMemory(word, v) && !r.givenMessage(word, v) {
			r.givenSurroundings(word, v)
		}
	}
}

// givenState knows the words for the cluster's stored state.
func (r *rig) givenState(word string, v facts.Value) bool {
	st := r.site.State
	switch word {
	case "on", "was-on":
		st.Settings = failover.Settings{Revision: 1, Pair: "p", Enabled: word == "on"}
	case "after":
		st.Settings.After = v.Duration()
	case "paused":
		st.Settings.Paused = true
	case "restored", "recovered", "displaced":
		st.Doubt = failover.Doubt{Cause: failover.Cause(word), Former: "former"}
	case "automatic":
		st.Doubt.Automatic = true
	case "claims":
		st.Claims = true
	case "own-claim":
		st.Settings.Pair = "p/" + self + "-1"
	case "won":
		st.Won = true
	case "waived":
		st.Waived = 1
	case "loss":
		st.Loss = failover.Loss{Standby: string(v), Divergence: wire.Divergence{Standby: 9}}
	case "given-up":
		st.GivenUp = string(v)
	default:
		return false
	}
	r.store(st)
	return true
}

// givenRecord knows the words for the witness's record.
func (r *rig) givenRecord(word string, v facts.Value) bool {
	switch word {
	case "active": // this cluster, or the named one
		r.record = failover.Record{Pair: "p", Seq: 5, Active: cmp.Or(string(v), self)}
	case "seq":
		r.record.Seq = v.Number()
	case "pair":
		r.record.Pair = string(v)
	case "generation":
		r.record.Generation = v.Number()
	case "protects":
		r.record.Guard, r.record.Standby = 1, string(v)
	case "hosts":
		r.record.Hosts = "there"
	default:
		return false
	}
	r.key.value, _ = json.Marshal(r.record)
	r.key.version += "+"
	return true
}

// givenMemory knows the words for what the node has done and learned. Their durations are ages.
func (r *rig) givenMemory(word string, v facts.Value) bool {
	switch word {
	case "sighted":
		r.sight(r.ctx)
	case "glanced":
		r.glance(r.ctx)
	case "probed":
		r.do(r.probe)
	case "polled":
		r.do(r.poll)
	case "proven":
		r.do(r.prove)
		r.do(r.proveStandby)
		r.refresh()
	case "reported":
		r.report()
	case "lease":
		r.node.Lease = r.now() - v.Duration()
	case "others-lease":
		r.other.node.Lease = r.now() - v.Duration()
	case "peer":
		r.node.Peer = failover.Note{Cluster: "b", Leads: true, Sound: true, Witness: true, Hosts: "x,y"}
		r.node.PeerAt = r.now() - v.Duration()
		r.node.Heard = r.node.PeerAt
	case "offered":
		r.node.Offered = failover.Settings{Revision: v.Number(), Enabled: true}
	case "relay":
		r.offered[r.other.o.Groups.Self()] = r.now() - v.Duration()
	case "needed":
		r.path.needed = true
	case "detour":
		r.detour.wanted = true
	case "race":
		r.race.Name = string(v)
	case "deposed":
		r.site.Term = 0
	case "unopened":
		r.site.Guards = nil
	case "protected":
		r.given("on active protects=b sighted probed polled lease=0s peer=0s")
	default:
		return false
	}
	return true
}

// givenMessage knows the words for the other site's next message.
func (r *rig) givenMessage(word string, v facts.Value) bool {
	switch word {
	case "from":
		r.message.Note = failover.Note{Cluster: string(v), Leads: true, Sound: true, Record: r.record}
		r.message.Stamp = stamp{r.process, r.now() - time.Second}
	case "stamp":
		r.message.Stamp.At = r.now() - v.Duration()
	case "former-process":
		r.message.Stamp.Process++
	case "races", "raced":
		r.message.Race = race{Name: string(v), Done: word == "raced"}
	default:
		return false
	}
	return true
}

func (r *rig) givenSurroundings(word string, v facts.Value) {
	switch word {
	case "no-witness":
		r.witness = nil
		r.refresh()
	case "founding":
		r.o.Founding = true
		r.refresh()
	case "garbage":
		r.key.value, r.key.version = []byte(`{"pair": "p", "seq": 1, "active": "b", "guard": "text"}`), "+"
	case "cleared":
		r.key.value, r.key.version = []byte(clearedValue), "+"
	case "down", "up":
		r.key.down, r.scratch.down = word == "down", word == "down"
	case "read-only":
		r.key.readOnly = true
	case "unconditional", "conditional":
		r.scratch.unconditional = word == "unconditional"
	case "overtaken":
		r.key.conflicts = 1
	case "force":
		r.force = true
	case "cancelled":
		ctx, cancel := context.WithCancel(r.ctx)
		cancel()
		r.ctx = ctx
	case "lacks": // the number of entries of the longest log that the standby lacks
		r.position.Store(slices.Max(r.applied()) - v.Number())
	case "link-confirm", "link-on-loss":
		definition := groupstest.Table(word, string(v))
		r.cluster.Apply(groupstest.Data, &entry.PolicySet{Vhost: groupstest.Vhost, Name: "p", ApplyTo: "vhost", Definition: definition})
	case "wait":
		time.Sleep(v.Duration())
	default:
		r.t.Fatalf("unknown word %q", word)
	}
}
