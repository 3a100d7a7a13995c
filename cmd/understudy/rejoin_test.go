package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/host/keyring"
	"github.com/understudy-mq/understudy/cmd/internal/tools/console"
	"github.com/understudy-mq/understudy/cmd/internal/tools/offline"
)

// formerNode creates the data directory of a former primary's node, and returns its path.
func formerNode(t *testing.T) string {
	t.Helper()
	data := filepath.Join(t.TempDir(), "data")
	f, err := datadir.Open(nil, data, opener(keyring.Source{}))
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Claim(datadir.Identity{NodeID: 3, Groups: 1, ClusterID: "former"}); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	return data
}

// doRejoin runs standby rejoin --json, and returns the decoded output.
func doRejoin(t *testing.T, args ...string) (r offline.Rejoined, err error) {
	t.Helper()
	var out bytes.Buffer
	cmd := root()
	cmd.SetOut(&out)
	cmd.SetArgs(append([]string{"standby", "rejoin", "--json"}, args...))
	if err := cmd.Execute(); err != nil {
		return r, err
	}
	if err := json.Unmarshal(out.Bytes(), &r); err != nil {
		t.Fatalf("%s: %v", out.Bytes(), err)
	}
	return r, nil
}

func TestARejoinWithSeedSkipsTheRewindAndSaysWhy(t *testing.T) {
	data := formerNode(t)
	r, err := doRejoin(t, "--data", data, "--source", "127.0.0.1:1", "--seed")
	if err != nil {
		t.Fatal(err)
	}
	if r.Way != "seed" || !strings.Contains(r.Reason, "--seed was given") || len(r.Commands) == 0 ||
		!strings.Contains(r.Commands[0], "--node-id 3") {
		t.Errorf("%+v", r)
	}
	if _, err := os.Stat(filepath.Join(r.Former, "node.json")); err != nil {
		t.Errorf("the former data: %v", err)
	}
	if left, err := os.ReadDir(data); err != nil || len(left) != 1 || left[0].Name() != "awaits-snapshot" {
		t.Errorf("the directory in its place has %v (error: %v)", left, err)
	}
}

func TestARejoinThatLacksAFlagChangesNothing(t *testing.T) {
	data := formerNode(t)
	for _, c := range []struct{ args, want string }{
		{"", "--source must name"},
		{"--source nowhere", `--source: "nowhere" is not HOST:PORT`},
		{"--source http://127.0.0.1:1", "is not HOST:PORT"},
		{"--source 127.0.0.1:1", "--link-token-file"},
		{"--source 127.0.0.1:1 --link-token-file t --link-tls-cert c", "together with --link-tls-key and --link-tls-ca"},
		{"--source 127.0.0.1:1 --link-token-file t --link-tls-cert c --link-tls-key k", "together with --link-tls-key and --link-tls-ca"},
	} {
		_, err := doRejoin(t, append(strings.Fields(c.args), "--data", data)...)
		if !console.IsUsage(err) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want a usage error with %q", c.args, err, c.want)
		}
	}
	if list, _ := filepath.Glob(data + "*"); len(list) != 1 {
		t.Errorf("there is now %v", list)
	}
}

func TestARejoinWithoutAReachablePrimaryChangesNothing(t *testing.T) {
	data := formerNode(t)
	token := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(token, []byte("t"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := doRejoin(t, "--data", data, "--source", "127.0.0.1:1", "--link-token-file", token)
	if err == nil || !strings.Contains(err.Error(), "nothing was changed") {
		t.Errorf("%v", err)
	}
	if list, _ := filepath.Glob(data + "*"); len(list) != 1 {
		t.Errorf("there is now %v", list)
	}
	if _, err := doRejoin(t, "--data", filepath.Join(t.TempDir(), "empty"), "--source", "127.0.0.1:1", "--seed"); err == nil {
		t.Error("an empty folder was set aside")
	}
}
