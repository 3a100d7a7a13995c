package link

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/link/wire"
)

// scene is a node that leads both groups of a standby, with a scripted primary at the addresses "a" and "b".
// Nothing runs unless the situation starts it.
type scene struct {
	facts.Record
	t         *testing.T
	ctx       context.Context
	running   sync.WaitGroup
	link      *Link
	conductor *Conductor
	groups    [2]*replica
	fetch     *fetch

	mu    sync.Mutex
	flags map[string]facts.Value
}

// sceneFlags are the words that the scripted cluster and primary look up. A leading "-" takes one back.
const sceneFlags = "forming waits not-serving seeded commits down refuses cluster revived-primary status bad-entry streams older " +
	"unfenced ready postpones bad-ranges range-status measures files clients"

// decide checks a table, whose rows replace the "%" of a script. Only events after the last ">" count.
func decide(t *testing.T, script, watched string, table facts.Table) {
	t.Helper()
	replay.Test(t, func(t *testing.T) {
		t.Helper()
		table.Check(t, func(row string) string {
			ctx, cancel := context.WithCancel(t.Context())
			s := newScene(ctx, t)
			defer s.running.Wait()
			defer s.conductor.stop()
			defer cancel()
			for word, v := range facts.Words(strings.Replace(script, "%", row, 1)) {
				s.play(word, v)
				synctest.Wait()
			}
			f, a := s.link.only(), s.conductor.Fences()["a"]
			return s.Show(watched, facts.Named("state", f.State), facts.Named("at", f.Position.Index),
				facts.If(f.Mismatches > 0, "mismatch"),
				facts.If(f.Error != "", "why=("+f.Error+")"), facts.If(a.Fenced, "fenced"), facts.If(a.Replaced, "replaced"),
				facts.Named("knows", s.link.Sources()[0].Cluster), facts.If(s.link.Sources()[0].Refused, "refused"))
		})
	})
}

func newScene(ctx context.Context, t *testing.T) *scene {
	s := &scene{t: t, ctx: ctx, groups: [2]*replica{newReplica(), newReplica()}, flags: map[string]facts.Value{}}
	for _, g := range s.groups {
		g.s.Source = "primary"
	}
	s.link = New(Options{
		Addresses: []string{"a", "b"}, Groups: []uint64{0, 1}, Replicas: map[uint64]Replica{0: postponing{s.groups[0], s}, 1: s.groups[1]},
		Name: s.ID, Cluster: s.ID, Active: func() bool { return s.Waits() || s.Standing(0).Role == Standby }, Logger: discard(),
		Level: func() uint64 { return 3 }, Site: func() string { return "site" }, Encrypts: func() bool { return true }, Clients: s,
		Failover: func(string) []byte { return []byte("note") }, Heard: func(string, []byte) { s.Note("heard-note") },
	})
	c := s.link.shared.client
	c.http = &http.Client{Transport: s}
	c.rangeBytes = seedChunk
	s.conductor = NewConductor(s, s.link, discard())
	s.fetch = &fetch{o: SeedOptions{FS: vfs.NewMem(), Dir: "/", Source: "primary", Logger: discard()}, client: c}
	s.fetch.o.Progress = func(done, _ int64) { s.Note("progress", done) }
	s.fetch.o.Measured = func(int64) { s.Note("measured") }
	s.fetch.save = func(Fetched) error { return nil }
	return s
}

func (s *scene) flag(name string) (v facts.Value, set bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	v, set = s.flags[name]
	return v, set
}

func (s *scene) is(name string) bool {
	_, set := s.flag(name)
	return set
}

func (s *scene) value(name string, otherwise facts.Value) facts.Value {
	v, _ := s.flag(name)
	return cmp.Or(v, otherwise)
}

func (s *scene) play(word string, v facts.Value) {
	if name, removed := strings.CutPrefix(word, "-"); slices.Contains(strings.Fields(sceneFlags), name) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.flags[name] = v
		if removed {
			delete(s.flags, name)
		}
		return
	}
	known := false
	for i, g := range s.groups { // a word such as "1:promoted" is about one group
		g.set(func(st *Standing) {
			known = editStanding(st, strings.TrimPrefix(word, fmt.Sprint(i, ":")), string(v)) || known
		})
	}
	if !known {
		s.act(word, v)
	}
}

func editStanding(st *Standing, word, value string) bool {
	switch word {
	case "unattached", "added":
		st.Role, st.Source, st.Added = Primary, "", word == "added"
	case "promoted", "revived":
		st.Role, st.Revived = Promoted, word == "revived"
	case "follower":
		st.Leads = false
	case "remote":
		st.Remote = true
	case "diverged":
		st.Diverged = "the state differs"
	case "overtaken":
		st.Position.Index += 9
	case "source":
		st.Source = value
	case "fence":
		st.Fence = value
	case "undone":
		st.Undone = value
	case "accepted", "cancelled":
		st.Switch, st.Accepted, st.Cancelled = value, word == "accepted", word == "cancelled"
	default:
		return false
	}
	return true
}

func (s *scene) act(word string, v facts.Value) {
	c := s.conductor
	loops := map[string]func(context.Context){"conduct": c.Run, "follow": s.link.all()[0].run, "run": s.link.Run}
	switch word {
	case ">":
		s.Clear()
	case "wait":
		time.Sleep(v.Duration())
	case "slow":
		s.groups[0].hold(1)
	case "addresses":
		s.link.SetAddresses(strings.Fields(strings.ReplaceAll(string(v), ",", " ")))
	case "add":
		s.link.Add(v.Number(), newReplica())
	case "beat":
		_ = s.link.beat(s.ctx, int(cmp.Or(v, "0").Number()))
	case "conduct", "follow", "run":
		s.running.Go(func() { loops[word](s.ctx) })
	default:
		s.running.Go(func() { s.Returns(s.call(word, v)) })
	}
}

// call makes a call that may take time.
func (s *scene) call(word string, v facts.Value) any {
	ctx, cancel := context.WithTimeout(s.ctx, 20*time.Second-time.Millisecond) // no poll is due at that moment
	defer cancel()
	tap := &Tap{client: s.link.shared.client}
	switch word {
	case "promote":
		return s.conductor.Promote(ctx)
	case "switchover":
		return s.conductor.Switchover(ctx, 0)
	case "cancel":
		return s.conductor.Cancel(string(v))
	case "fetch":
		return s.fetch.from(ctx, "a")
	case "cuts":
		_, err := tap.client.cuts(ctx, "a", wire.RewindRequest{}, new(int64))
		return err
	case "tap-read":
		_, err := tap.Read(ctx, "a", "primary", wire.Position{Position: entry.Origin()}, 0, func(item wire.Item) error {
			s.Note("stored", item.Index)
			return map[facts.Value]error{"full": io.ErrShortWrite}[v]
		})
		return facts.Result(facts.If(Refused(err), "permanent:"), err)
	case "tap-file":
		var file strings.Builder
		_, closed := io.Pipe()
		_ = closed.Close()
		err := tap.File(ctx, "a", wire.Seed{}, scriptedFile, map[facts.Value]io.Writer{"": &file, "full": closed}[v], func(int64) {})
		return facts.Result(facts.If(file.String() == scriptedContent, "whole"), err)
	}
	s.t.Errorf("unknown word %q", word)
	return nil
}

func (s *scene) ID() string                     { return facts.If(!s.is("forming"), "standby") }
func (s *scene) Groups() []uint64               { return []uint64{0, 1} }
func (s *scene) Standing(group uint64) Standing { return s.groups[group].Standing() }
func (s *scene) Waits() bool                    { return s.is("waits") }
func (s *scene) Serves() error                  { return map[bool]error{true: errNotYet}[s.is("not-serving")] }
func (s *scene) Hosts() []string                { return nil }
func (s *scene) Held() bool                     { return false }
func (s *scene) WonFailover() bool              { return false }
func (s *scene) FenceTaken(address string)      { s.Note("taken", address) }
func (s *scene) Begins(uint64) Beginning {
	return Beginning{Source: facts.If(s.is("seeded"), "of-the-seed")}
}
func (s *scene) Own() wire.ClientAddresses          { return wire.ClientAddresses{} }
func (s *scene) Heard(string, wire.ClientAddresses) { s.Note("heard-clients") }

// Propose notes a command. Only a cancellation has an effect, and only with "commits".
func (s *scene) Propose(group uint64, cmd entry.Command) error {
	switch x := cmd.(type) {
	case *entry.LinkAttach:
		s.Note("Attach", group, x.Source)
	case *entry.LinkAccept:
		s.Note("Accept", x.Switch)
	case *entry.LinkPromote:
		s.Note("Promote", group, x.Switch)
	case *entry.LinkCancel:
		s.Note("Cancel")
		if s.is("commits") {
			s.play("cancelled", facts.Value(x.Switch))
		}
	}
	return nil
}

// postponing is a replica that declines all entries if the scene says so.
type postponing struct {
	*replica
	s *scene
}

func (p postponing) Replay(entries []entry.Replay) error {
	if p.s.is("postpones") {
		return &Postponed{Index: entries[0].Position.Index, Reason: errNotYet, Ready: func(context.Context) bool { return p.s.is("ready") }}
	}
	return p.replica.Replay(entries)
}
