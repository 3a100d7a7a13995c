package source

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// scene is a primary's node with two groups, whose logs have the entries 11 to 50, each with its index as its hash.
// It is also the node's Notes, Failover and address book.
type scene struct {
	facts.Record
	*rig
	is      map[string]bool
	request wire.Beat
	picture picture
	seed    wire.Seed
}

// decide checks a table, whose rows replace the "%" of a script. Only events after the last ">" count.
func decide(t *testing.T, script, watched string, table facts.Table) {
	t.Helper()
	replay.Test(t, func(t *testing.T) {
		t.Helper()
		table.Check(t, func(row string) string {
			s := newScene(t)
			defer func() {
				for reader := range s.o.Seeds.seeds {
					s.o.Seeds.drop(reader)
				}
			}()
			for word, v := range facts.Words(strings.Replace(script, "%", row, 1)) {
				s.play(word, v)
				synctest.Wait()
			}
			c := s.Contacts()
			return s.Show(watched, facts.If(s.picture.open.Load() > 0, "open"), facts.Named("alerts", len(c.Alerts)),
				facts.Named("sites", len(c.Sites)), facts.If(c.Plain != nil, "plain"), facts.If(c.Encrypting != nil, "encrypting"))
		})
	})
}

func newScene(t *testing.T) *scene {
	s := &scene{is: map[string]bool{}, picture: picture{text: "abc"}}
	s.request = wire.Beat{Reader: "reader", Standby: "standby", Cluster: "source"}
	s.rig = newRig(t, 0, func(o *Options) {
		o.Logs = map[uint64]Log{0: sceneLog{newEndless(50), s}, 1: sceneLog{newEndless(50), s}}
		o.Notes, o.Failover, o.Clients = sceneNotes{&noted{}, s}, s, s
		o.Trusted = func(*http.Request) bool { return s.is["may-fence"] }
		o.Seeds = NewSeeds(func() map[uint64]Exporter { return map[uint64]Exporter{0: &s.picture, 1: &s.picture} }, o.Logger)
	})
	return s
}

func (s *scene) play(word string, v facts.Value) {
	q := &s.request
	texts := map[string]*string{"reader": &q.Reader, "standby": &q.Standby, "cluster": &q.Cluster, "site": &q.Site}
	switch word {
	case ">":
		s.Clear()
	case "wait":
		time.Sleep(v.Duration())
	case "may-fence", "no-quorum", "unreadable", "relays", "leaderless", "unreachable":
		s.is[word] = true
	case "reader", "standby", "cluster", "site":
		*texts[word] = string(v)
	case "backup":
		q.Reader = wire.BackupName("b")
	case "at", "remote-at": // a group, an index and, if it differs from that, a hash
		n := v.Numbers()
		list := map[string]*[]wire.Position{"at": &q.Positions, "remote-at": &q.Remote}[word]
		*list = append(*list, wire.Position{Group: n[0], Position: entry.Position{Index: n[1], Hash: n[len(n)-1]}})
	case "prove":
		q.Prove = []uint64{0, 1}
	case "notes":
		q.Failover, q.Clients = []byte("note"), &wire.ClientAddresses{Plain: []string{"plain"}, Secure: []string{"secure"}}
	case "alert":
		q.Alert, q.Encrypted = &wire.Alert{}, true
	case "restorable":
		q.Restorable = 1
	case "done":
		q.Done = true
	default:
		s.send(word, v)
	}
}

func (s *scene) send(word string, v facts.Value) {
	q := s.request
	switch word {
	case "beat":
		var a wire.BeatAnswer
		_ = wire.ReadJSON(s.post(wire.PathBeat, "", q).Body, &a)
		for _, g := range a.Groups {
			s.Note(facts.If(g.Committed > 0, "proven"), g.Group)
		}
		s.Note(facts.If(a.Failover != nil, "answers-note"))
	case "read":
		head, items := s.read(wire.ReadRequest{Reader: q.Reader, Standby: q.Standby, Cluster: q.Cluster, After: q.Positions[0]})
		s.Returns(head.Status, len(items))
	case "compare-cuts":
		d := s.Divergence(s.t.Context(), q.Positions)
		s.Returns(facts.If(d.Found(), "lost in group", d.Group))
	case "seed":
		s.seed, _ = s.seedFor(q.Reader)
	case "renew":
		s.post(wire.PathSeed, "", wire.SeedRequest{Reader: q.Reader, Renews: "seed"})
	case "download": // a group's file, from a byte to a byte
		n, w := v.Numbers(), httptest.NewRecorder()
		r := httptest.NewRequestWithContext(s.t.Context(), http.MethodGet, fmt.Sprint(wire.PathSeed, "/", s.seed.ID, "/", n[0]), nil)
		r.Header.Set("Range", fmt.Sprintf("bytes=%d-%d", n[1], n[2]))
		s.ServeHTTP(w, r)
		s.Returns(w.Code)
	case "changed":
		s.picture.text = "abd"
	default:
		s.t.Fatalf("unknown word %q", word)
	}
}

func (s *scene) Beat(string, []byte)       { s.Note("hears-note") }
func (s *scene) Answer() []byte            { return []byte("note") }
func (s *scene) Own() wire.ClientAddresses { return wire.ClientAddresses{} }
func (s *scene) Heard(_ string, a wire.ClientAddresses) {
	s.Note("clients", append(a.Plain, a.Secure...))
}

type sceneNotes struct {
	*noted
	s *scene
}

func (n sceneNotes) Note(_, _ string, _ uint64, positions []wire.Position) {
	for _, at := range positions {
		n.s.Note("noted", at.Group, at.Index)
	}
}

func (n sceneNotes) Done(string)           { n.s.Note("released") }
func (n sceneNotes) BackedUp(int64)        { n.s.Note("backed-up") }
func (n sceneNotes) Called(string)         { n.s.Note("called") }
func (n sceneNotes) Reachable(uint64) bool { return !n.s.is["unreachable"] }

func (n sceneNotes) Diverged(_ context.Context, _ string, d wire.Divergence, mayFence bool) bool {
	n.s.Note("diverged", d.Group, facts.If(mayFence, "stops"))
	return false
}

// sceneLog has committed entry 52.
type sceneLog struct {
	*endless
	s *scene
}

func (l sceneLog) Status() replication.Status {
	return replication.Status{Applied: 50, Remote: l.s.is["relays"], Leader: map[bool]uint64{false: 2}[l.s.is["leaderless"]]}
}

func (l sceneLog) Committed(context.Context) (uint64, error) {
	return 52, map[bool]error{true: context.DeadlineExceeded}[l.s.is["no-quorum"]]
}

func (l sceneLog) ReadLink(index, term, hash uint64, bytesMax int) (r replication.LinkRead, err error) {
	switch {
	case l.s.is["unreadable"]:
		r.Status, err = replication.ReadEntries, io.ErrUnexpectedEOF
	case index < 10:
		r.Status = replication.ReadPurged
	case index > 50:
		r.Status = replication.ReadAhead
	case hash != index:
		r.Status = replication.ReadMismatch
	default:
		return l.endless.ReadLink(index, term, hash, bytesMax)
	}
	return r, err
}
