package backup

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/link/wire"
)

func TestNoConfirmWaitsForABackup(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		nodetest.Call(t, n, "PUT", "/api/policies/%2F/safe",
			`{"pattern":".*","apply-to":"vhost","definition":{"link-confirm":"sync","link-on-loss":"block"}}`, 201)
		o.Pace.Mark = 50 * time.Millisecond
		end := follow(t, o)
		for range 3 { // with a standby, confirms would begin to wait within a second
			reaches(t, o.To)
			time.Sleep(500 * time.Millisecond)
		}
		end()
		nodetest.Send(t, nodetest.Dial(t, n), "work", "nobody has to have it")
	})
}

// The backup is given the addresses of a primary and its standby, and reads from whichever is the
// primary at the time.
func TestAFailoverStartsANewBackup(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace.Mark = 50 * time.Millisecond
		c.LinkFenceTokenFile = c.LinkServeTokenFile
		s := nodetest.Settings(t, 1)
		s.Data += "-standby"
		s.Link, s.LinkServeTokenFile = nodetest.Addresses(t, 1)[0], c.LinkServeTokenFile
		s.LinkSource = c.Link
		s.LinkTokenFile = c.LinkServeTokenFile
		s.Standby = true
		n, m := start(t, c), start(t, s)
		nodetest.Send(t, nodetest.Dial(t, n), "work", "1")
		o.Sources = append(o.Sources, s.Link)
		end := follow(t, o)
		before := reaches(t, o.To)
		if before.Cluster != n.ClusterID() {
			t.Errorf("%+v is of a standby", before)
		}
		nodetest.Call(t, m, "POST", "/api/link/switchover", "{}", 200)
		nodetest.Eventually(t, "the cluster that serves is backed up", func() bool {
			l := list(t, o.To)
			last := l[len(l)-1]
			return last.State == Whole && last.Cluster == m.ClusterID() && last.manifest.Former == before.Cluster
		})
		end()
		wantRestored(t, o.To, time.Time{}, "1")
	})
}

func TestAClusterRetainsNoLogForACompleteBackup(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		n := start(t, c)
		end := follow(t, o)
		reaches(t, o.To)
		if l := n.Link(); len(l.Holds) != 1 || !wire.IsBackup(l.Holds[0].Name) || !l.Holds[0].Holding || l.Level.HeldBy != "" {
			t.Errorf("while it follows: %+v, %+v", l.Holds, l.Level)
		}
		end()
		followed := n.Link().Holds
		take(t, o)
		if l := n.Link(); len(l.Holds) != 1 || l.Holds[0].Name != followed[0].Name {
			t.Errorf("a backup that is whole has left %+v", l.Holds)
		}
	})
}

func TestAClusterThatDoesNotSupportBackupsIsRefusedAndGetsNoPosition(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		old := serveHTTP(t, nodetest.Host(), "127.0.0.1:0", func(w http.ResponseWriter, r *http.Request) {
			var b wire.Beat
			if err := wire.ReadJSON(r.Body, &b); err != nil || r.URL.Path != wire.PathBeat || len(b.Positions) > 0 {
				t.Errorf("%s with %+v, %v", r.URL.Path, b, err)
			}
			wire.WriteJSON(w, 200, wire.BeatAnswer{Cluster: "old", Node: 1, Role: "primary"})
		})
		_, o := source(t)
		o.Sources = []string{old}
		if _, err := Run(t.Context(), o); err == nil || !strings.Contains(err.Error(), "upgrade the cluster first") {
			t.Errorf("it was backed up: %v", err)
		}
	})
}

func TestAContinuousBackupFreesItsSnapshotOnTheNode(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T) {
		c, o := source(t)
		o.Pace = DefaultPace
		o.Previous = func() *Backup { return nil }
		start(t, c)
		const backups = 3 // a node keeps two snapshots at most
		for range backups {
			follow(t, o)
			time.Sleep(5 * time.Second)
		}
		if stored := len(list(t, o.To)); stored != backups {
			t.Errorf("%d runs have stored %d backups", backups, stored)
		}
	})
}
