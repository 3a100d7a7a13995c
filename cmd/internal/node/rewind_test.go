package node

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/site/standby"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/link"
	"github.com/understudy-mq/understudy/link/wire"
)

// both returns the settings of two clusters, each of which can be the other's primary.
func both(t *testing.T) (a, b config.Config) {
	a, b = pair(t)
	b.Link = nodetest.Addresses(t, 1)[0]
	b.LinkServeTokenFile, b.LinkFenceTokenFile = a.LinkServeTokenFile, a.LinkServeTokenFile
	return a, b
}

// back returns the settings with which a's node becomes a standby of b.
func back(a, b config.Config) config.Config {
	a.LinkSource = b.Link
	a.LinkTokenFile = a.LinkServeTokenFile
	a.LinkSeed = a.NodeID
	a.Groups = 9
	return a
}

func rewindOptions(dir *datadir.Dir, a, b config.Config) standby.RewindOptions {
	return standby.RewindOptions{
		Host: nodetest.Host(),
		Dir:  dir, Sources: []string{b.Link}, Token: a.LinkServeTokenFile, To: a.Data + ".next", Logger: slog.New(slog.DiscardHandler),
	}
}

// windBack rewinds the data directory of the stopped node a, so that it can be a standby of b.
func windBack(t *testing.T, a, b config.Config) (*standby.Rewound, error) {
	t.Helper()
	dir, err := datadir.Open(nil, a.Data, tested)
	if err != nil {
		t.Fatal(err)
	}
	o := rewindOptions(dir, a, b)
	r, err := rewind(t.Context(), o)
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	if err != nil {
		return nil, err
	}
	if err := errors.Join(os.Rename(a.Data, a.Data+".former"), os.Rename(o.To, a.Data)); err != nil {
		t.Fatal(err)
	}
	return r, nil
}

// imaged waits until a primary has saved a rewind image of a state that its standby has reached.
func imaged(t *testing.T, n *Node) {
	t.Helper()
	eventually(t, "the source has an image of its state", func() bool {
		list, err := filepath.Glob(filepath.Join(n.cfg.Data, datadir.ImagesDir, "*.json"))
		return err == nil && len(list) > 0
	})
}

// crashed sets up a stopped primary with unreplicated entries, and its promoted standby. One of
// those entries acknowledges a message that was replicated.
func crashed(t *testing.T) (a, b config.Config, former string, promoted *Node) {
	t.Helper()
	a, b = both(t)
	source, standby := start(t, a), start(t, b)
	ready(t, source, standby)
	former = source.ClusterID()
	c := dial(t, source)
	for _, body := range []string{"1", "2", "3"} {
		send(t, c, "work", body)
	}
	imaged(t, source)
	send(t, c, "work", "4")
	follows(t, source, standby)
	stop(t, standby)
	if got := take(t, c, "work"); got != "1" {
		t.Fatalf("took %q", got)
	}
	send(t, c, "work", "lost")
	stop(t, source) // its last checkpoint includes unreplicated entries
	standby = start(t, b)
	eventually(t, "it is a standby with a leader", func() bool { return standby.Ready() == nil })
	if _, err := standby.site.ForcePromote(t.Context()); err != nil {
		t.Fatal(err)
	}
	send(t, dial(t, standby), "work", "5")
	return a, b, former, standby
}

func TestALostPrimaryIsRewoundToTheCutAndReplicates(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b, former, promoted := crashed(t)
		eventually(t, "the log is kept for the former source", func() bool {
			h := promoted.site.Link().Holds
			return len(h) == 1 && h[0].Name == formerName(former) && h[0].Holding
		})
		r, err := windBack(t, a, b)
		if err != nil {
			t.Fatal(err)
		}
		if len(r.Groups) != 3 || r.LinkBytes == 0 || r.LinkBytes > 2000 || r.Bytes == 0 {
			t.Errorf("%+v", r)
		}
		if h := promoted.site.Link().Holds; len(h) != 1 || !strings.HasPrefix(h[0].Name, "standby-") {
			t.Errorf("holds %+v", h)
		}
		standby := start(t, back(a, b))
		ready(t, standby)
		follows(t, promoted, standby)
		if standby.downloaded {
			t.Error("a snapshot was downloaded")
		}
		if l := standby.site.Link(); l.Role != "standby" || l.Source != promoted.ClusterID() {
			t.Errorf("%+v", l)
		}
		send(t, dial(t, promoted), "work", "6")
		follows(t, promoted, standby)
		stop(t, standby)
		standby = start(t, back(a, b))
		follows(t, promoted, standby)
		imaged(t, promoted)
		if p, err := standby.site.Switchover(t.Context(), switchoverNow); err != nil || p.Kind != "planned" || p.Generation != 2 {
			t.Fatalf("%+v, %v", p, err)
		}
		c := dial(t, standby)
		for _, want := range []string{"1", "2", "3", "4", "5", "6"} {
			if got := take(t, c, "work"); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		// The promoted cluster can be rewound in turn, although its log contains its own promotion.
		stop(t, promoted)
		send(t, c, "work", "7")
		if _, err := windBack(t, b, a); err != nil {
			t.Fatal(err)
		}
		again := start(t, back(b, a))
		ready(t, again)
		follows(t, standby, again)
	})
}

func TestAPrimaryIsRewoundToItsFenceAfterASwitchover(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := both(t)
		source, standby := start(t, a), start(t, b)
		ready(t, source, standby)
		c := dial(t, source)
		send(t, c, "work", "1")
		imaged(t, source)
		send(t, c, "work", "2")
		follows(t, source, standby)
		if _, err := standby.site.Switchover(t.Context(), switchoverNow); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the fence is permanent", func() bool { return source.groups.Link(groups.System).Fence.By.Number > 0 })
		stop(t, source)
		source = start(t, a) // restarted before its retention for the standby expires
		eventually(t, "it has its fence", source.groups.Fenced)
		stop(t, source)
		send(t, dial(t, standby), "work", "3")
		if _, err := windBack(t, a, b); err != nil {
			t.Fatal(err)
		}
		again := start(t, back(a, b))
		ready(t, again)
		follows(t, standby, again)
	})
}

// A refused rewind leaves the old data directory unchanged, and creates no new one.
func TestARewindToCutsThatDoNotFitIsRefused(t *testing.T) {
	t.Parallel()
	a, b, former, promoted := crashed(t)
	cuts, err := promoted.site.Cuts(former)
	if err != nil {
		t.Fatal(err)
	}
	dir, err := datadir.Open(nil, a.Data, tested)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	rewindTo := func(cuts []wire.Cut) error {
		var told link.Cuts
		told.Cuts = cuts
		_, err := standby.RewindTo(t.Context(), rewindOptions(dir, a, b), "new", told)
		return err
	}
	images := filepath.Join(a.Data, datadir.ImagesDir)
	for name, c := range map[string]struct {
		change func(t *testing.T, cuts []wire.Cut)
		reason string
	}{
		"another history":     {func(_ *testing.T, c []wire.Cut) { c[1].Former.Hash++ }, "its log differs"},
		"another term":        {func(_ *testing.T, c []wire.Cut) { c[1].Former.Term++ }, "its log differs"},
		"another state":       {func(_ *testing.T, c []wire.Cut) { c[1].Fingerprint++ }, "its state at the cut differs"},
		"a cut before it":     {func(_ *testing.T, c []wire.Cut) { c[0].Former.Index = 0 }, "no state of group 0 at or before the cut"},
		"other groups":        {func(_ *testing.T, c []wire.Cut) { c[2].Former.Group = 7 }, "no replica of the groups [7]"},
		"an image that fails": {func(t *testing.T, _ []wire.Cut) { removeTables(t, images) }, "no state of group"},
	} {
		t.Run(name, func(t *testing.T) {
			changed := slices.Clone(cuts)
			c.change(t, changed)
			if err := rewindTo(changed); !errors.Is(err, errNoRewind) || !strings.Contains(err.Error(), c.reason) {
				t.Errorf("%v, want %q", err, c.reason)
			}
		})
	}
	beyond := append([]wire.Cut{}, cuts...)
	beyond[1].Former.Index += 1000
	if err := rewindTo(beyond); !errors.Is(err, standby.ErrLagged) {
		t.Errorf("a cut beyond the node's log: %v", err)
	}
	if err := rewindTo(cuts[1:]); !errors.Is(err, errNoRewind) {
		t.Errorf("a cluster with fewer groups: %v", err)
	}
}

// removeTables removes the table files of a rewind image until the test ends.
func removeTables(t *testing.T, images string) {
	t.Helper()
	tables, err := filepath.Glob(filepath.Join(images, "*", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal("there is no image: ", err)
	}
	for _, f := range tables {
		if err := os.Rename(f, f+".away"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.Rename(f+".away", f) })
	}
}

// Wherever a rewind is interrupted, either the old data directory or a complete new one exists.
func TestAnInterruptedRewindKeepsTheOldStateAndCanBeRepeated(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b, _, promoted := crashed(t)
		dir, err := datadir.Open(nil, a.Data, tested)
		if err != nil {
			t.Fatal(err)
		}
		o := rewindOptions(dir, a, b)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := rewind(ctx, o); err == nil {
			t.Fatal("the rewind succeeds although it was cancelled")
		}
		if _, err := os.Stat(o.To); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("there is a new folder: %v", err)
		}
		for _, half := range []string{o.To, o.To + ".part"} { // the leftovers of a killed process
			if err := errors.Join(os.MkdirAll(filepath.Join(half, rewindDir, "0"), 0o700),
				os.WriteFile(filepath.Join(half, rewindDir, "0", "MANIFEST-000001"), []byte("half"), 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		if err := dir.Close(); err != nil {
			t.Fatal(err)
		}
		if _, err := windBack(t, a, b); err != nil {
			t.Fatal(err)
		}
		// The first start after a rewind may be interrupted too, and must not load the same state twice.
		c := back(a, b)
		c.LinkSource = nodetest.Addresses(t, 1)[0] // unreachable: the start must not need the primary
		standby := start(t, c)
		eventually(t, "the groups stand on it", func() bool {
			at, _ := local(standby, 1).State.Applied()
			return at > 0
		})
		stop(t, standby)
		standby = start(t, back(a, b))
		ready(t, standby)
		follows(t, promoted, standby)
	})
}

func TestOnlyTheFormerPrimaryReceivesTheCuts(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b := both(t)
		source, standby := start(t, a), start(t, b)
		ready(t, source, standby)
		follows(t, source, standby)
		for what, n := range map[string]*Node{"a source": source, "a standby": standby} {
			if cuts, err := n.site.Cuts(source.ClusterID()); err == nil {
				t.Errorf("%s tells cuts: %+v", what, cuts)
			}
		}
		if _, err := standby.site.ForcePromote(t.Context()); err != nil {
			t.Fatal(err)
		}
		if cuts, err := standby.site.Cuts("another"); err == nil {
			t.Errorf("another cluster receives the cuts %+v", cuts)
		}
		cuts, err := standby.site.Cuts(source.ClusterID())
		if err != nil || len(cuts) != 3 {
			t.Fatalf("%+v, %v", cuts, err)
		}
		for i, c := range cuts {
			var l core.Link
			standby.groups.View(uint64(i), func(m *core.View) { l = m.Link() })
			if c.Here.Index != l.Since-1 || c.Former.Position != l.Position || c.Fingerprint != l.Print {
				t.Errorf("%+v of %+v", c, l)
			}
		}
		stop(t, source)
		other := settings(t, 1)
		n := start(t, other)
		ready(t, n)
		stop(t, n)
		other.LinkServeTokenFile = a.LinkServeTokenFile
		if _, err := windBack(t, other, b); !errors.Is(err, errNoRewind) {
			t.Errorf("a node of another cluster: %v", err)
		}
		stop(t, standby)
		if _, err := windBack(t, a, b); err == nil || errors.Is(err, errNoRewind) {
			t.Errorf("nobody answers: %v", err)
		}
	})
}

var switchoverNow = api.Switchover{DrainSeconds: 0.1}

func TestAPrimaryWithADamagedImageIsRewoundFromAnother(t *testing.T) {
	simulate(t, func(t *testing.T) {
		a, b, _, promoted := crashed(t)
		images, err := filepath.Glob(filepath.Join(a.Data, datadir.ImagesDir, "*"))
		if err != nil {
			t.Fatal(err)
		}
		damaged := 0
		for _, image := range images {
			tables, _ := filepath.Glob(filepath.Join(image, "*.sst"))
			if len(tables) == 0 {
				continue
			}
			if err := os.CopyFS(image+".whole", os.DirFS(image)); err != nil {
				t.Fatal(err)
			}
			for _, table := range tables {
				bytes, err := os.ReadFile(table)
				if err != nil {
					t.Fatal(err)
				}
				bytes[len(bytes)/3] ^= 1
				if err := os.WriteFile(table, bytes, 0o600); err != nil {
					t.Fatal(err)
				}
				damaged++
			}
		}
		if damaged == 0 {
			t.Fatalf("no tables in %v", images)
		}
		if _, err := windBack(t, a, b); err != nil {
			t.Fatal(err)
		}
		standby := start(t, back(a, b))
		ready(t, standby)
		follows(t, promoted, standby)
	})
}
