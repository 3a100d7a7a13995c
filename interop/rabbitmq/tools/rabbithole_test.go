//go:build interop

package tools

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.Main(m)) }

// brokers starts Understudy and RabbitMQ, and returns their admin URLs by name.
func brokers(t *testing.T) map[string]string {
	t.Helper()
	rabbit, _ := harness.StartRabbitMQ(t)
	return map[string]string{"understudy": "http://" + harness.Start(t, harness.Options{}).Node(1).Admin, "RabbitMQ": rabbit}
}

func TestRabbitHoleFindsEverythingItAsksFor(t *testing.T) {
	program := filepath.Join(t.TempDir(), "rabbithole")
	build := exec.Command("go", "build", "-o", program, ".")
	build.Dir = "rabbithole"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build: %v\n%s", err, out)
	}
	for name, admin := range brokers(t) {
		if out, err := exec.Command(program, admin).CombinedOutput(); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
	}
	cluster := harness.Start(t, harness.Options{Nodes: 3}) // the client's node need not be the leader
	if out, err := exec.Command(program, "http://"+cluster.Node(3).Admin).CombinedOutput(); err != nil {
		t.Errorf("three nodes: %v\n%s", err, out)
	}
}
