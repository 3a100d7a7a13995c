package understudytest_test

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/understudy/understudytest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	check(t, err)
	return string(b)
}

func TestAnotherModulePublishesAndConsumesIn15LinesAndLeaksNothing(t *testing.T) {
	t.Parallel()
	root, err := filepath.Abs("../../..")
	check(t, err)
	test := read(t, "testdata/outside/orders_test.go.txt")
	_, body, _ := strings.Cut(test, "\nfunc ")
	if lines := strings.Count(body, "\n"); lines == 0 || lines > 15 {
		t.Errorf("the test has %d lines", lines)
	}
	const ours = "github.com/understudy-mq/understudy"
	mod := strings.Replace(read(t, filepath.Join(root, "go.mod")), "module "+ours, "module example.com/orders", 1)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":         fmt.Sprintf("%s\nrequire %s v0.0.0\nreplace %[2]s => %q\n", mod, ours, root),
		"go.sum":         read(t, filepath.Join(root, "go.sum")),
		"orders_test.go": test,
		"main_test.go":   read(t, "testdata/outside/main_test.go.txt"),
	} {
		check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-v", "-timeout=3m")
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "GOWORK=off")
	if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS: TestOrders")) {
		t.Fatalf("%v\n%s", err, out)
	}
}

func channel(t *testing.T, b *understudytest.Broker) *amqp.Channel {
	t.Helper()
	conn, err := amqp.Dial(b.URL())
	check(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	return ch
}

func TestAClusterKeepsItsAddressesAndMessagesOverAFullRestart(t *testing.T) {
	t.Parallel()
	cluster := understudytest.StartCluster(t, 3)
	ch := channel(t, cluster[0])
	_, err := ch.QueueDeclare("q", true, false, false, false, nil)
	check(t, errors.Join(err, ch.Confirm(false)))
	confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, amqp.Publishing{Body: []byte("kept")})
	check(t, err)
	if !confirm.Wait() {
		t.Fatal("the message was not confirmed")
	}
	for _, b := range cluster {
		b.Stop()
	}
	if _, err := amqp.Dial(cluster[1].URL()); err == nil {
		t.Error("a stopped broker accepts clients")
	}
	cluster[1].Restart() // without a quorum yet
	cluster[2].Restart()
	if d, ok, err := channel(t, cluster[1]).Get("q", true); err != nil || !ok || string(d.Body) != "kept" {
		t.Errorf("got %q, %v, %v", d.Body, ok, err)
	}
	response, err := http.Get(cluster[2].AdminURL() + "/api/queues/%2F/q")
	check(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("the admin API answers %s", response.Status)
	}
}
