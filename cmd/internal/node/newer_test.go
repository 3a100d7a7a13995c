package node

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/link/source"
	"github.com/understudy-mq/understudy/link/wire"
	"github.com/understudy-mq/understudy/replication"
)

// canned is a fake log of a primary's group. It ends at the index applied, and serves the given
// entries.
type canned struct {
	applied uint64
	entries []replication.LinkEntry
}

func (l canned) ReadLink(index, _, _ uint64, _ int) (replication.LinkRead, error) {
	r := replication.LinkRead{Status: replication.ReadEntries, Applied: l.applied, First: 2}
	if index < l.applied {
		r.Entries = l.entries
	}
	return r, nil
}

func (l canned) Status() replication.Status { return replication.Status{Applied: l.applied} }

func (canned) Changed() <-chan struct{} { return nil }

func (l canned) Committed(context.Context) (uint64, error) { return l.applied, nil }

// serveLogs serves logs as a primary's node does, and returns the address.
func serveLogs(t *testing.T, logs map[uint64]source.Log, identity func() source.Identity) string {
	t.Helper()
	l, err := nodetest.Host().Listen("tcp", "127.0.0.1:0")
	succeed(t, err)
	s := &http.Server{Handler: source.New(source.Options{
		Node: 1, Logs: logs, Notes: noNotes{}, Open: true, Identity: identity, Logger: slog.New(slog.DiscardHandler),
	})}
	go func() { _ = s.Serve(l) }()
	t.Cleanup(func() { _ = s.Close() })
	return l.Addr().String()
}

type noNotes struct{}

func (noNotes) Note(string, string, uint64, []wire.Position)                 {}
func (noNotes) Hurried(uint64) bool                                          { return false }
func (noNotes) Returned(string)                                              {}
func (noNotes) Done(string)                                                  {}
func (noNotes) CatchingUp(string)                                            {}
func (noNotes) BackedUp(int64)                                               {}
func (noNotes) JobReported(*wire.Beat)                                       {}
func (noNotes) Called(string)                                                {}
func (noNotes) Reachable(uint64) bool                                        { return true }
func (noNotes) Diverged(context.Context, string, wire.Divergence, bool) bool { return false }
func (noNotes) Held(string) *wire.Hold                                       { return nil }

// Applying an entry of an unknown format would stop the node, so replication must not pass such an
// entry to the group.
func TestAStandbyOutlivesAnEntryOfANewerFormat(t *testing.T) {
	simulate(t, func(t *testing.T) {
		_, to := pair(t)
		data := append([]byte{entry.Version + 1}, "what nobody knows yet"...)
		newer := canned{
			applied: 2,
			entries: []replication.LinkEntry{{Index: 2, Term: 1, Data: data, Hash: entry.Origin().Next(1, data).Hash}},
		}
		logs := map[uint64]source.Log{}
		for g := range uint64(to.Groups) + 1 {
			logs[g] = newer
		}
		to.LinkSource = serveLogs(t, logs, func() source.Identity { return source.Identity{Cluster: "the-source", Role: "primary"} })
		standby := start(t, to)
		eventually(t, "all groups wait and say why", func() bool {
			for _, g := range standby.site.Link().Groups {
				if g.State != "waiting" || g.Error == nil ||
					!strings.Contains(*g.Error, "upgrade all nodes of this standby") || g.Position.Index != 1 {
					return false
				}
			}
			return true
		})
	})
}
