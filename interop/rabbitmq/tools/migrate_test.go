//go:build interop

package tools

import (
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

func TestAMigrationCheckNamesAStreamAndALookAheadPattern(t *testing.T) {
	old := harness.StartRabbitMQ3(t)
	admin, url := old.Admin, old.URL
	conn, err := amqp.Dial(url)
	must(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	must(t, err)
	ask := func(code int, args ...string) string {
		t.Helper()
		cmd := exec.Command(harness.Binary(t), append([]string{"migrate", "check", admin}, args...)...)
		out, err := cmd.Output()
		if got := cmd.ProcessState.ExitCode(); got != code {
			t.Fatalf("exit code %d (%v), want %d:\n%s", got, err, code, out)
		}
		return string(out)
	}
	_, err = ch.QueueDeclare("plain", true, false, false, false, nil)
	must(t, err)
	ask(0)
	_, err = ch.QueueDeclare("events", true, false, false, false, amqp.Table{"x-queue-type": "stream"})
	must(t, err)
	must(t, ch.Publish("", "events", false, false, amqp.Publishing{}))
	for path, says := range map[string]string{"queues": `"messages":1,`, "connections": `"product":`} { // RabbitMQ's statistics lag
		harness.Eventually(t, func(context.Context) error {
			if text := mustCall(t, admin, "GET", "/api/"+path, ""); !strings.Contains(text, says) {
				return fmt.Errorf("/api/%s has no %s", path, says)
			}
			return nil
		})
	}
	mustCall(t, admin, "PUT", "/api/policies/%2F/ahead", `{"pattern":"^(?=pl)","definition":{"max-length":1000},"apply-to":"queues"}`)
	before := mustCall(t, admin, "GET", "/api/definitions", "")
	text := ask(1)
	for _, want := range []string{
		"RabbitMQ 3.", "queue 'events' in vhost '/' is a stream with 1 message", "'ahead' in vhost '/'", "amqp091-go",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("it does not say %q:\n%s", want, text)
		}
	}
	var report struct {
		InTheWay []struct{ What, Remedy string } `json:"in_the_way"`
	}
	if err := json.Unmarshal([]byte(ask(1, "--json")), &report); err != nil ||
		len(report.InTheWay) == 0 || report.InTheWay[0].Remedy == "" {
		t.Errorf("%+v, %v", report, err)
	}
	if after := mustCall(t, admin, "GET", "/api/definitions", ""); string(after) != string(before) {
		t.Error("the check has changed something")
	}
}
