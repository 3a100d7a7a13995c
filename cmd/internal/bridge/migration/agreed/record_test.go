package agreed

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/internal/facts"
)

var queue, policy = Object{Kind: Queue, Name: "q"}, Object{Kind: Policy, Name: "p"}

func TestAnotherNamesRecordIsAdoptedForASharedObjectAndPermitsNoDeletion(t *testing.T) {
	unpaired, known := Object{Kind: Queue, Name: "unpaired"}, Object{Kind: Exchange, Name: "known"}
	former := empty(t)
	former.Entries = map[Key]Entry{
		queue.Key(): {1, 1, NoCopy, 7}, policy.Key(): {2, 2, NoCopy, 7}, unpaired.Key(): {There: 3}, known.Key(): {Here: 4},
	}
	own := map[Key]Entry{known.Key(): {5, 5, NoCopy, 8}}
	adopted := map[Key]Entry{
		queue.Key(): {1, 1, NoCopy, Unwatched}, policy.Key(): {2, 2, NoCopy, Unwatched}, unpaired.Key(): {There: 3, Run: Unwatched},
		known.Key(): own[known.Key()],
	}
	for _, there := range []Objects{{queue: 1}, {queue: 1, policy: 2, unpaired: 3}, {policy: 2, unpaired: 3, known: 4}} {
		want := own
		if there[queue] != 0 {
			want = adopted
		}
		for range 10 { // the order of the objects is random
			r, _ := Decode(former.Encode(2), "renamed", "/")
			maps.Copy(r.Entries, own)
			r.Adopt(there)
			r.Adopt(Objects{queue: 1}) // only the first call counts
			if !maps.Equal(r.Entries, want) {
				t.Fatalf("with %v at RabbitMQ, the record is %v", there, r.Entries)
			}
		}
	}
	former.Entries[queue.Key()], former.Entries[policy.Key()] = Entry{}, Entry{Run: Unwatched}
	for range 20 {
		if !former.InProduction() {
			t.Fatal("one migrated object must be enough")
		}
	}
	if !WasMigrated(former.Encode(0)) || WasMigrated(empty(t).Encode(0)) || !WasMigrated([]api.AgreedPart{{Entries: []byte{1}}}) {
		t.Error("a record that is migrated or damaged must count, and an empty one must not")
	}
}

// An entry is {There Here Copy Run}. The copies are there, here, none and of a trial. Run 0 is an import, and 1 is unwatched.
func TestARecordChangesOnlyByAnAgreementOrAnImport(t *testing.T) {
	facts.Table{
		"compare=1,1":                    "[] {1 1 2 1}",
		"policy compare=1,1":             "[] {1 1 2 0}",
		"was=1,1,0,7 compare=2,2":        "[] {2 2 0 7}",
		"was=1,0,0,7 compare=2,2":        "[] {2 2 2 1}",
		"was=0,1,0,7 compare=2,2":        "[] {2 2 2 1}",
		"was=1,1,2,7 compare=1,2":        "[queue 'q' was changed in this cluster] {1 1 2 7}",
		"was=1,2,2,7 compare=2,1":        "[queue 'q' was changed at RabbitMQ, and changed in this cluster] {1 2 2 7}",
		"import=1,1":                     "[] {1 1 1 0}",
		"was=0,1,3,0 import=0,1":         "[] {0 1 3 0}",
		"was=1,1,0,7 import=1,1":         "[] {1 1 0 7}",
		"was=1,1,0,7 import=0,0":         "[] {0 0 0 0}",
		"was=1,1,0,7 import=0,1":         "[queue 'q'] {1 1 0 7}",
		"was=1,1,0,0 import=1,2":         "[] {1 2 0 0}",
		"was=1,1,0,7 import=2,1":         "[] {2 1 0 7}",
		"was=1,1,0,7 import=2,3":         "[] {2 3 0 7}",
		"was=1,1,0,7 import=1,2":         "[] {1 1 0 7}", // applications may rely on the change in this cluster
		"was=1,0,0,7 import=1,2":         "[] {1 2 1 0}",
		"was=1,1,0,7 import=1,0":         "[] {1 1 0 7}",
		"was=1,1,0,7 forget=0,0":         "{0 0 0 0}",
		"was=1,1,0,7 forget=1,0":         "{1 1 0 7}",
		"policy was=1,1,0,7 forget=0,0":  "{1 1 0 7}",
		"policy was=1,1,0,7 compare=0,1": "[policy 'p' was deleted at RabbitMQ] {1 1 0 7}",
	}.Check(t, func(situation string) string {
		r, o := empty(t), queue
		var result any
		for word, value := range facts.Words(situation) {
			n := append(value.Numbers(), 0, 0)
			there, here := Objects{o: Digest(n[0])}, Objects{o: Digest(n[1])}
			for _, at := range []Objects{there, here} {
				maps.DeleteFunc(at, func(_ Object, d Digest) bool { return d == 0 })
			}
			switch word {
			case "policy":
				o = policy
			case "was":
				r.Entries[o.Key()] = Entry{there[o], here[o], Copy(n[2]), Run(n[3])}
			case "compare":
				result = r.Compare(there, here)
			case "import":
				result = r.Import(there, here)
			case "forget":
				r.Forget(Kind.Topology, there, here)
			}
		}
		return facts.Result(result, r.Entries[o.Key()])
	})
}

func TestAnImportTreatsEveryObjectInTheOrderOfItsKind(t *testing.T) {
	other, binding := Object{Kind: Queue, Name: "r"}, Object{Binding, "q", "x", "queue", "k", ""}
	r, all := empty(t), Objects{policy: 1, other: 1, queue: 1, binding: 1}
	r.Import(all, all)
	if stale := r.Import(Objects{}, all); !slices.Equal(stale, []Object{binding, queue, other, policy}) || len(r.Entries) != len(all) {
		t.Errorf("%v are stale, and %d entries are left", stale, len(r.Entries))
	}
	for _, e := range r.Entries {
		if e.Copy != CopyHere {
			t.Errorf("an imported object has the entry %v", e)
		}
	}
	if d := (Difference{There: Deleted}); !d.IsNewerAt(CopyThere) || d.IsNewerAt(CopyHere) {
		t.Error("a deletion counts for the wrong broker")
	}
}

func TestEveryChangeOfAVhostsAccessIsADifference(t *testing.T) {
	const definitions = `{
		"users": [{"name": "ann", "password_hash": "A1"}, {"name": "bob", "password_hash": "B1"}, {"name": "root", "tags": ["R1"]}],
		"permissions": [{"user": "bob", "vhost": "other"}, {"user": "ann", "vhost": "V", "configure": "C1", "write": "W1", "read": "D1"}],
		"topic_permissions": [{"user": "bob", "vhost": "other"}, {"user": "ann", "vhost": "V", "exchange": "x", "write": "T1", "read": "U1"}],
		"policies": [{"name": "foreign", "vhost": "other", "pattern": "F1"}, {"name": "p", "vhost": "V", "pattern": "P1"}],
		"parameters": [
			{"name": "o", "vhost": "V", "component": "operator_policy", "value": "O1"},
			{"name": "limits", "vhost": "V", "component": "vhost-limits", "value": "L1"},
			{"name": "shovel", "vhost": "V", "component": "shovel", "value": "S1"},
			{"name": "foreign", "vhost": "other", "component": "operator_policy", "value": "F1"}]}`
	const permission, topic = "the permission of user 'ann'", "the topic permission of user 'ann' for exchange 'x'"
	facts.Table{
		"A1": "user 'ann'", "R1": "user 'root'", "C1": permission, "W1": permission, "D1": permission, "T1": topic, "U1": topic,
		"P1": "policy 'p'", "O1": "operator policy 'o'", "L1": "the set of the vhost's limits", "B1": "", "F1": "", "S1": "",
	}.Check(t, func(changed string) (differing string) {
		var there, here api.Definitions
		for to, change := range map[*api.Definitions][]string{&there: {`"V"`, `"old"`}, &here: {`"V"`, `"new"`, changed, "changed"}} {
			if err := json.Unmarshal([]byte(strings.NewReplacer(change...).Replace(definitions)), to); err != nil {
				t.Fatal(err)
			}
		}
		atRabbitMQ, inCluster := Access(&there, &here, "old", "new")
		if len(atRabbitMQ) != 7 || len(inCluster) != 7 {
			t.Errorf("the objects are %v and %v", atRabbitMQ, inCluster)
		}
		for o, digest := range atRabbitMQ {
			differing += facts.If(inCluster[o] != digest, fmt.Sprint(o))
		}
		return differing
	})
}

func TestBindingsThatDifferInOneFieldHaveTheirOwnEntries(t *testing.T) {
	keys := map[Key]bool{}
	for _, o := range []Object{{}, {Name: "a"}, {Exchange: "a"}, {DestinationKind: "a"}, {RoutingKey: "a"}, {Arguments: "a"}} {
		keys[o.Key()] = true
	}
	if len(keys) != 6 || !Exchange.Topology() || Policy.Topology() {
		t.Errorf("six bindings have %d keys, or the topology has other kinds", len(keys))
	}
}
