package failover

import (
	"cmp"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/understudy-mq/understudy/core/entry"
)

const scriptNow = time.Hour

// situation has the arguments of the rules. The script names its fields by their paths.
type situation struct {
	S            Site
	N            Node
	System, Data entry.Guard // become S.Guards
	R            Record      // an answer of the witness
	Silent       bool        // the witness has not answered
	Note         Note        // from the other site
}

// healthySite returns the leader of the primary "a" or of the standby "b" in a protected pair.
func healthySite(standby bool) *situation {
	guard := entry.Guard{Number: 3, Standby: "b"}
	set := Settings{Revision: 2, Pair: "p", Enabled: true}
	r := Record{Pair: "p", Seq: 10, Generation: 2, Active: "a", Standby: "b", Guard: 3}
	x := &situation{System: guard, Data: guard, R: r}
	x.Note = Note{Cluster: "b", Leads: true, Settings: set, Sound: true, Witness: true, Complete: true, Replayed: 3}
	x.S = Site{
		Cluster: "a", Generation: 2, State: State{Settings: set, Seen: r}, HasWitness: true, Complete: true,
		Term: 1, Led: scriptNow, Proven: scriptNow, OnLoss: 4 * time.Second, Wall: 100,
	}
	if standby {
		x.S.Standby = true
		x.S.Cluster, x.S.Source = "b", "a"
		x.Note.Cluster = "a"
	}
	x.N = Node{
		Known: r, Changed: scriptNow, Contact: scriptNow, Term: 1, Leads: time.Minute, Peer: x.Note, PeerAt: scriptNow,
		Heard: scriptNow, Offered: set, Lease: scriptNow, Granted: scriptNow, Steady: time.Minute, Held: true,
	}
	return x
}

// The models show that the rules are safe together. The script shows that each condition of each rule counts.
func TestEachConditionOfARuleChangesItsResult(t *testing.T) {
	datadriven.RunTest(t, "testdata/conditions.txt", func(t *testing.T, d *datadriven.TestData) string {
		var out strings.Builder
		for line := range strings.Lines("as given\n" + d.Input) {
			x := healthySite(d.HasArg("standby"))
			for _, arg := range d.CmdArgs {
				x.assign(t, arg.String())
			}
			for word := range strings.FieldsSeq(line) {
				x.assign(t, word)
			}
			x.S.Guards = []entry.Guard{x.System, x.Data}
			before := *x
			result := strings.TrimSpace(fmt.Sprint(x.call(t, d.Cmd)) + changedFields(before, *x))
			fmt.Fprintf(&out, "%s: %s\n", strings.TrimSpace(line), cmp.Or(result, "nothing"))
		}
		return out.String()
	})
}

func (x *situation) call(t *testing.T, function string) any {
	s, n := &x.S, &x.N
	switch function {
	case "Decide":
		return x.describe(Decide(s, n, scriptNow))
	case "Review":
		return x.describe(Review(s, n, x.R))
	case "Contested":
		return s.Contested(x.R).Cause
	case "Unaware":
		return Unaware(s, n, Sighting{Answered: !x.Silent, Record: x.R})
	case "Retracts":
		return s.Retracts(x.R)
	case "Valid":
		return x.R.Valid()
	case "Serves":
		return n.Serves(s, scriptNow)
	case "Keeps":
		return n.Keeps(s, scriptNow)
	case "HearPrimary":
		return n.HearPrimary(s, x.Note, scriptNow)
	case "HearStandby":
		return n.HearStandby(s, x.Note, scriptNow)
	case "Note":
		return changedFields(Note{Cluster: s.Cluster, Record: n.Known, Settings: s.State.Settings}, n.Note(s, scriptNow))
	case "Observe":
		n.Observe(s, scriptNow)
	case "Read":
		n.Read(s, x.R, n.Known, scriptNow, scriptNow)
	case "Wrote":
		n.Wrote(s, x.R, scriptNow, scriptNow)
	case "Claim":
		s.Claim(&s.State)
	default:
		t.Fatalf("unknown function %s", function)
	}
	return ""
}

func (x *situation) describe(a Action) string {
	text := [...]string{"Wait", "Save", "Write", "GuardData", "GuardAll", "FenceSelf", "PromoteSelf"}[a.Kind]
	switch a.Kind {
	case Save:
		a.State.Revision--
		return text + changedFields(x.S.State, a.State)
	case Write:
		return text + changedFields(x.N.Known, a.Record)
	}
	return text + changedFields(entry.Guard{}, a.Guard)
}

// assign carries out a word of the form path=value, and ignores other words.
func (x *situation) assign(t *testing.T, word string) {
	path, value, ok := strings.Cut(word, "=")
	if !ok {
		return
	}
	field := reflect.ValueOf(x).Elem()
	for name := range strings.SplitSeq(path, ".") {
		field = field.FieldByName(name)
	}
	d, err := time.ParseDuration(value)
	switch {
	case value == "none":
		field.SetZero()
	case err == nil && d < 0:
		field.SetInt(int64(scriptNow + d))
	case err == nil && d > 0:
		field.SetInt(int64(d))
	default:
		if _, err := fmt.Sscan(value, field.Addr().Interface()); err != nil {
			t.Fatalf("%s: %v", word, err)
		}
	}
}

// changedFields returns the assignments that turn one struct into another.
func changedFields[T any](before, after T) string {
	return changesBelow("", reflect.ValueOf(before), reflect.ValueOf(after))
}

func changesBelow(path string, before, after reflect.Value) (text string) {
	switch {
	case reflect.DeepEqual(before.Interface(), after.Interface()):
		return ""
	case after.IsZero():
		return " " + path + "=none"
	case after.Kind() == reflect.Struct:
		for i := range after.NumField() {
			text += changesBelow(strings.TrimPrefix(path+"."+after.Type().Field(i).Name, "."), before.Field(i), after.Field(i))
		}
		return text
	case after.Interface() == scriptNow:
		return " " + path + "=now"
	}
	return fmt.Sprintf(" %s=%v", path, after)
}
