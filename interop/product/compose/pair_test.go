//go:build interop

package compose

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
)

const witnessFile = "../../../deploy/files/compose.witness.yaml"

// startWitness runs the command of the compose file's witness with the installed etcd, and returns
// its address.
func startWitness(t *testing.T) string {
	text, err := os.ReadFile(witnessFile)
	must(t, err)
	var x struct{ Services map[string]*service }
	must(t, yaml.Unmarshal(text, &x))
	s, free := x.Services["witness"], loopback.Addresses(t, 2)
	s.replace("/var/lib/etcd", filepath.Join(t.TempDir(), "etcd"), "0.0.0.0:2379", free[0], "witness:2379", free[0])
	s.process = exec.Command(s.Command[0], append(s.Command[1:], "--listen-peer-urls=http://"+free[1])...)
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(t, s.process.Start())
	t.Cleanup(s.kill)
	return free[0]
}

// awaitOutput repeats a subcommand until it succeeds and prints a text.
func (s *service) awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	harness.Eventually(t, func(context.Context) error {
		out, err := s.ask(t, args...)
		if err == nil && !strings.Contains(out, want) {
			err = fmt.Errorf("%v printed no %q:\n%s", args, want, out)
		}
		return err
	})
}

// failsOverAndRejoins kills the primary of a running pair, and starts it again.
func failsOverAndRejoins(t *testing.T, primary, standby []*service) {
	_, err := primary[0].ready(t).QueueDeclare("q", true, false, false, false, nil)
	must(t, err)
	primary[0].awaitOutput(t, "nothing is lost", "failover", "enable")
	for _, s := range primary {
		s.kill()
	}
	standby[0].await(t, "/health/active")
	_, err = standby[0].ready(t).QueueDeclarePassive("q", true, false, false, false, nil)
	must(t, err)
	for _, s := range primary {
		s.start(t)
	}
	primary[0].awaitOutput(t, `"role":"standby"`, "standby", "status", "--json")
}

func TestThePairOfTheComposeFilesFailsOverAndRejoins(t *testing.T) {
	t.Parallel()
	all := services(t, file, standbyFile, witnessFile)
	folder := secrets(t)
	witness := startWitness(t)
	for _, s := range all {
		s.replace("/run/secrets", folder, "witness:2379", witness)
		s.start(t)
	}
	failsOverAndRejoins(t, []*service{all["node1"], all["node2"], all["node3"]}, []*service{all["standby1"]})
}

func TestTwoReleasesOfTheChartFailOverAndRejoin(t *testing.T) {
	t.Parallel()
	folder, witness := secrets(t), startWitness(t)
	site := func(nodes int, standby bool) (list []*service, links []string) {
		all := pods(t, map[string]any{"nodes": nodes, "tls": map[string]any{"nodeSecret": "nodes"}, "replication": map[string]any{
			"otherSite": []string{"other:7500"}, "tokenSecret": "pair", "standby": standby, "witness": "etcd+http://" + witness + "/mq",
		}}, folder)
		for _, name := range slices.Sorted(maps.Keys(all)) {
			at := slices.IndexFunc(all[name].Command, func(arg string) bool { return strings.HasPrefix(arg, "--link=") })
			list = append(list, all[name])
			links = append(links, strings.TrimPrefix(all[name].Command[at], "--link="))
		}
		return list, links
	}
	primary, primaryLinks := site(1, false)
	standby, standbyLinks := site(3, true)
	primary[0].replace("other:7500", strings.Join(standbyLinks, ","))
	primary[0].start(t)
	for _, s := range standby {
		s.replace("other:7500", primaryLinks[0])
		s.start(t)
	}
	failsOverAndRejoins(t, primary, standby)
}

func TestAChartForAPairNamesMissingValuesAndGivesTheBackupACertificate(t *testing.T) {
	for name, replication := range map[string]map[string]any{
		"replication.otherSite":   {"standby": true},
		"replication.tokenSecret": {"otherSite": []string{"other:7500"}},
		"tls.nodeSecret":          {"otherSite": []string{"other:7500"}, "tokenSecret": "pair"},
	} {
		if _, err := render(t, needed(map[string]any{"replication": replication})); err == nil ||
			!strings.Contains(err.Error(), name+": ") {
			t.Errorf("without %s: %v", name, err)
		}
	}
	values := needed(everything)
	values["replication"] = map[string]any{"otherSite": []string{"other:7500"}, "tokenSecret": "pair"}
	backup := pods(t, values, "/secrets")["mq-backup-0"]
	if text, err := render(t, values); err != nil || strings.Contains(text, "items:") ||
		!slices.Contains(backup.Command, "--link-tls-key=/secrets/tls.key") {
		t.Errorf("%v, and the backup runs %v", err, backup.Command)
	}
}
