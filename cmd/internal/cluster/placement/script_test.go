package placement

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
)

// TestScripts runs the examples in testdata. The commands:
//
//	cluster [manual]   describes a new cluster, with lines like those of "set"
//	set                node ID [zone=Z] [weight=N] [draining] [slow] [down=1m] [disk=PERCENT]
//	                   group ID [rule=R] voters=1,2,3 [learners=4] [bytes=N] [traffic=N]
//	                   rules JSON
//	                   moving|recent GROUP KIND FROM TO
//	plan, unmet        print Plan; Unmet and Underreplicated
//	settle             prints Preview, and carries it out
//	check              drain|remove NODE, first RULE, or move GROUP KIND FROM TO, on each line
//
// A group's first voter leads it.
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		s := &script{t: t}
		datadriven.RunTest(t, path, func(_ *testing.T, d *datadriven.TestData) string { return s.run(d) })
	})
}

type script struct {
	Cluster
	t *testing.T
}

func (s *script) run(d *datadriven.TestData) string {
	var out []string
	switch d.Cmd {
	case "cluster":
		s.Cluster = Cluster{Manual: d.HasArg("manual")}
		fallthrough
	case "set":
		for line := range strings.Lines(d.Input) {
			s.set(strings.Fields(line))
		}
		return ""
	case "plan":
		for _, m := range Plan(s.Cluster) {
			out = append(out, m.String())
		}
	case "settle":
		for _, m := range Preview(s.Cluster) {
			s.complete(m)
			out = append(out, m.String())
		}
	case "unmet":
		for _, u := range Unmet(s.Cluster) {
			out = append(out, fmt.Sprintf("%s %v: %s; %s", u.Rule, u.Groups, u.Cause, u.Remedy))
		}
		if ids := Underreplicated(s.Cluster); ids != nil {
			out = append(out, fmt.Sprint("too few replicas: ", ids))
		}
	case "check":
		for line := range strings.Lines(d.Input) {
			out = append(out, fmt.Sprintf("%s: %v", strings.TrimSpace(line), s.check(strings.Fields(line))))
		}
	default:
		s.t.Fatalf("unknown command %s", d.Cmd)
	}
	if len(out) == 0 {
		return "none"
	}
	return strings.Join(out, "\n")
}

func (s *script) number(text string) uint64 {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func (s *script) numbers(text string) (all []uint64) {
	for item := range strings.SplitSeq(text, ",") {
		all = append(all, s.number(item))
	}
	return all
}

func (s *script) move(words []string) Move {
	return Move{Group: s.number(words[1]), Kind: Kind(words[2]), From: s.number(words[3]), To: s.number(words[4])}
}

func (s *script) set(words []string) {
	var err error
	switch words[0] {
	case "rules":
		s.Rules, err = Parse([]byte(strings.Join(words[1:], " ")))
	case "moving":
		s.Moves = append(s.Moves, s.move(words))
	case "recent":
		s.Recent = append(s.Recent, s.move(words))
	case "node":
		n := Node{ID: s.number(words[1]), Weight: 1}
		err = s.options(words[2:], &n, nil)
		s.Nodes = append(slices.DeleteFunc(s.Nodes, func(old Node) bool { return old.ID == n.ID }), n)
	case "group":
		g := Group{ID: s.number(words[1])}
		err = s.options(words[2:], nil, &g)
		s.Groups = append(slices.DeleteFunc(s.Groups, func(old Group) bool { return old.ID == g.ID }), g)
	default:
		err = fmt.Errorf("unknown line %v", words)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *script) options(words []string, n *Node, g *Group) (err error) {
	for _, word := range words {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "zone":
			n.Zone = value
		case "weight":
			n.Weight = int(s.number(value))
		case "draining":
			n.Draining = true
		case "slow":
			n.Slow = true
		case "down":
			n.Down, err = time.ParseDuration(value)
		case "disk":
			n.DiskUsed, n.DiskSize = s.number(value), 100
		case "rule":
			g.Rule = value
		case "voters":
			g.Voters = s.numbers(value)
			g.Leader = g.Voters[0]
		case "learners":
			g.Learners = s.numbers(value)
		case "bytes":
			g.Bytes = s.number(value)
		case "traffic":
			g.Traffic = s.number(value)
		default:
			return fmt.Errorf("unknown option %s", word)
		}
	}
	return err
}

func (s *script) check(words []string) any {
	var err error
	switch words[0] {
	case "first":
		return FirstVoters(s.Cluster, s.Rules.Named(words[1]))
	case "move":
		err = CheckMove(s.Cluster, s.move(words))
	default:
		checks := map[string]func(Cluster, uint64) error{"drain": CheckDrain, "remove": CheckRemove}
		err = checks[words[0]](s.Cluster, s.number(words[1]))
	}
	if err == nil {
		return "ok"
	}
	return err
}
