package main

import (
	"os"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/loopback"
)

func TestALocalPairStaysUpAndTakesActions(t *testing.T) {
	t.Parallel()
	ports := loopback.Addresses(t, 2)
	act := func(action, want string, code int) {
		t.Helper()
		if out, errors, got := run(t, "demo", action, "--control", ports[1]); got != code || !strings.Contains(out+errors, want) {
			t.Fatalf("%s: exit %d with %q, want %d with %q", action, got, out+errors, code, want)
		}
	}
	act("status", "understudy demo start", exitFailure)
	act("explode", "kill-node", exitUsage)
	s := &server{t: t, cmd: program(t, "demo", "start", "--listen", ports[0], "--control", ports[1])}
	s.start()
	conn, err := amqp.Dial(strings.TrimPrefix(s.lines.Text(), "ready: "))
	succeeds(t, err)
	act("kill-node", "with 1 of 1 connections", 0)
	act("switch-over", "repair the pair first", exitFailure)
	act("status", "5 of 6 nodes run", 0)
	_, err = conn.Channel()
	succeeds(t, err)
	s.signal(os.Interrupt)
	succeeds(t, s.cmd.Wait())
}

func TestALocalPairTakesOnlyLoopbackAddresses(t *testing.T) {
	for address, valid := range map[string]bool{"5672": true, "localhost:1": true, "[::1]:1": true, ":5672": false, "0.0.0.0:1": false} {
		if err := completeLoopback("--listen", &address); (err == nil) != valid {
			t.Errorf("%s: %v", address, err)
		}
	}
}
