package rejoin

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/platform"
	"github.com/understudy-mq/understudy/replication/durable"
)

var program = datadir.Program{Version: "test", Level: entry.Level}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// accepted returns the file system of node 2, which has agreed to join a standby cluster that node
// 1 founds.
func accepted(t *testing.T, path string) (*vfs.MemFS, *record) {
	mem, former := vfs.NewCrashableMem(), uuid.NewString()
	r := &record{Node: 2, Groups: 1, Left: former, Quorums: map[uint64]int{0: 2, 1: 2}, offer: offer{
		Former: former, Sources: []string{"primary:7500"},
		Plan: &plan{Standby: uuid.NewString(), First: 1, Members: map[uint64]string{1: "a:7400", 2: "b:7400"}},
	}}
	dir, err := datadir.Open(mem, path, program)
	check(t, err)
	defer dir.Close()
	check(t, errors.Join(dir.Claim(datadir.Identity{NodeID: 2, Groups: 1, ClusterID: former}),
		r.write(dir), dir.Replace("token", []byte("mine"))))
	for _, name := range []string{"streams/1/a", "streams/1/b", "images/c"} {
		check(t, errors.Join(durable.MakeDir(mem, dir.Path(filepath.Dir(name)), 0o700), dir.Replace(name, []byte(name))))
	}
	return mem, r
}

// prepare runs Prepare. The lock files are the only ones on the real disk.
func prepare(t *testing.T, fs vfs.FS, path string, r *record, export Export) (*datadir.Dir, startup.Rejoin, error) {
	check(t, os.MkdirAll(filepath.Join(path, formerDir, r.Former), 0o700))
	cfg := config.Config{LinkFenceTokenFile: "fence"}
	dir, err := datadir.Open(fs, path, program)
	if err != nil {
		return nil, startup.Rejoin{}, err
	}
	defer dir.Close()
	place, err := Prepare(t.Context(), platform.Host{}, dir, &cfg, export, slog.New(slog.DiscardHandler), func(string) {})
	return dir, place, err
}

// planAt returns the plan of a node that a rejoin has given a place.
func planAt(place startup.Rejoin, s startup.Settings) startup.Plan {
	return startup.Decide(s, startup.Directory{Node: place.Node, Rejoin: place}, startup.Answers{})
}

func exportStream(former *datadir.Dir, _ map[uint64]uint64, to io.Writer, _ func()) ([]uint64, error) {
	b, err := former.ReadFile("streams/1/b")
	_, _ = to.Write(b)
	return nil, err
}

func TestAPowerCutAtAnyStepOfAPreparationLosesNothing(t *testing.T) {
	path := t.TempDir()
	for failAt, finished := 0, false; !finished; failAt++ {
		mem, r := accepted(t, path)
		fs, powerCut := powerCutAtWrite(mem, failAt)
		_, _, _ = prepare(t, fs, path, r, exportStream)
		after := powerCut()
		if finished = after == mem; finished && failAt < 20 {
			t.Fatalf("only %d writes were seen", failAt)
		}
		dir, place, err := prepare(t, after, path, r, exportStream)
		if err != nil {
			t.Fatalf("after a power cut at write %d: %v", failAt, err)
		}
		former := filepath.Join(formerDir, r.Former) + "/"
		for name, want := range map[string]string{
			former + "streams/1/a": "streams/1/a", former + "images/c": "images/c", tailPrefix + r.Former + ".jsonl": "streams/1/b",
			"token": "mine", "streams/1/a": "",
		} {
			if got, _ := dir.ReadFile(name); string(got) != want {
				t.Errorf("after a power cut at write %d, %s has %q, want %q", failAt, name, got, want)
			}
		}
		id, plan := dir.Identity(), planAt(place, startup.Settings{Join: []string{"http://a"}, FenceTokenFile: "fence"})
		if id.ClusterID != r.Plan.Standby || !id.Joined || !slices.Equal(plan.Primary.Addresses, []string{"primary:7500"}) ||
			plan.Primary.TokenFile != "fence" || plan.Join != nil {
			t.Fatalf("after a power cut at write %d: %+v, %+v", failAt, id, plan)
		}
	}
}

func TestARejoinFreesTheSpaceOfTheMessageHistory(t *testing.T) {
	path := t.TempDir()
	mem, r := accepted(t, path)
	history := filepath.Join(path, datadir.HistoryDir)
	state := filepath.Join(history, "7")
	check(t, errors.Join(durable.MakeDir(mem, state, 0o700), durable.MakeDir(mem, filepath.Join(path, datadir.LogDir), 0o700)))
	check(t, durable.Replace(mem, filepath.Join(history, "window.json"), []byte(`{"states":[{"number":7}]}`)))
	_, _, err := prepare(t, mem, path, r, exportStream)
	check(t, err)
	if _, err := mem.Stat(state); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the history's saved state was not removed: %v", err)
	}
}

func TestAConfiguredLinkSourceCanBeChangedAfterARejoin(t *testing.T) {
	for configured, want := range map[bool]string{true: "moved:7500", false: "primary:7500"} {
		path := t.TempDir()
		mem, r := accepted(t, path)
		dir, _, err := prepare(t, mem, path, r, nil)
		r.Configured = configured
		check(t, errors.Join(err, r.write(dir)))
		place, err := Prepare(t.Context(), platform.Host{}, dir, new(config.Config), nil, slog.New(slog.DiscardHandler), nil)
		check(t, err)
		plan := planAt(place, startup.Settings{Primary: startup.Primary{Addresses: []string{"moved:7500"}}})
		if !slices.Equal(plan.Primary.Addresses, []string{want}) {
			t.Errorf("configured %v: the primary is at %s", configured, plan.Primary.Addresses)
		}
	}
}

func TestAPlanIsIgnoredOnceTheNodeBelongsToAThirdCluster(t *testing.T) {
	path := t.TempDir()
	mem, r := accepted(t, path)
	dir, err := datadir.Open(mem, path, program)
	check(t, err)
	check(t, errors.Join(dir.ReplaceClusterID("recovered"), dir.Close()))
	dir, place, err := prepare(t, mem, path, r, exportStream)
	if _, readErr := dir.ReadFile("images/c"); err != nil || readErr != nil || place.Node != 0 {
		t.Errorf("%v, %v, %+v", err, readErr, place)
	}
}
