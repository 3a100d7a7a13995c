package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/tools/adminclient"
)

// answering runs a command that reads its confirmation from in, and returns its output and error.
func answering(in io.Reader, line string) string {
	var out strings.Builder
	cmd := root()
	cmd.SetIn(in)
	cmd.SetOut(&out)
	cmd.SetErr(&out)
	cmd.SetArgs(strings.Fields(line))
	err := cmd.Execute()
	return fmt.Sprint(out.String(), "error: ", err)
}

// afterwards is a reader that calls a function before it answers yes.
type afterwards func()

func (f afterwards) Read(b []byte) (int, error) {
	f()
	return copy(b, "y\n"), nil
}

func TestCommandsActOnExactlyTheMessagesThatTheyHaveShown(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	at := " --admin-url " + s.admin
	c := &adminclient.Client{URL: s.admin, User: "guest:guest"}
	publish := func(exchange, id string) {
		body := fmt.Sprintf(`{"routing_key":"q","payload":"body","properties":{"message_id":%q,"headers":{"x-delay":3600000}}}`, id)
		_, err := c.Ask(t.Context(), "POST", "/api/exchanges/%2F/"+exchange+"/publish", []byte(body))
		succeeds(t, err)
	}
	_, err := c.Ask(t.Context(), "POST", "/api/definitions/%2F", []byte(`{"queues":[{"name":"q"},{"name":"parked"}],
		"exchanges":[{"name":"later","type":"x-delayed-message","arguments":{"x-delayed-type":"fanout"}}]}`))
	succeeds(t, err)
	for _, id := range []string{"a", "b", "c"} {
		publish("amq.default", id)
		publish("later", id)
	}
	wantFailure(t, "messages delete q"+at, "nothing is selected")
	wantFailure(t, "messages delete q --id= --header x-delay=3600000"+at, "--id is empty")
	wantFailure(t, "messages delete q --header a=1 --header b=2"+at, "only once")
	wantFailure(t, "messages delete q --id none --yes"+at, "no message matches")
	wantSuccess(t, "messages delete q --header x-delay=3600000 --dry-run"+at, "would be removed Would remove 3 messages.")
	if out := answering(strings.NewReader(""), "messages delete q --id a"+at); !strings.Contains(out, "nothing was removed") {
		t.Errorf("without an answer: %s", out)
	}
	twin := afterwards(func() { publish("amq.default", "a") })
	if out := answering(twin, "messages delete q --id a"+at); !strings.Contains(out, "Removed 1 message.\nerror: <nil>") {
		t.Errorf("with a second match that arrives at the prompt: %s", out)
	}
	handle := regexp.MustCompile(`[md]\d+\.[0-9a-f]{16}`).FindString
	queued := handle(wantSuccess(t, "queues messages q --handles"+at, "HANDLE"))
	wantSuccess(t, "messages move q --to parked --yes --handle "+queued+at, "ready q b q 4 moved Moved 1 message.")
	wantFailure(t, "messages delete q --yes --handle "+queued+at, "Removed 0 messages. 1 of 1 selected message not removed")

	delayed := handle(wantSuccess(t, "delayed list --exchange later --count 2"+at, "b q 4 body More messages may match"))
	wantSuccess(t, "delayed show "+delayed+at, "later")
	wantSuccess(t, "delayed release --yes --handle "+delayed+at, "Released 1 message.")
	wantFailure(t, "delayed cancel --all"+at, "needs a queue or an exchange")
	wantSuccess(t, "delayed cancel --yes --id b --json"+at, `{"complete":true,"dry_run":false,"done":1,`)
}

func TestALongRepairAddsUpAndFailsUnlessItIsComplete(t *testing.T) {
	row := func(handle, outcome string) string {
		return fmt.Sprintf(`{"handle":%q,"outcome":%q,"why":"w"}`, handle, outcome)
	}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case !strings.Contains(string(body), "after"):
			fmt.Fprintf(w, `{"messages":[%s,%s],"next":"x"}`, row("1", "done"), row("2", "left"))
		case strings.Contains(r.URL.Path, "failing"):
			fmt.Fprintf(w, `{"messages":[%s],"error":"timeout"}`, row("2", "unknown"))
		default:
			fmt.Fprintf(w, `{"messages":[%s]}`, row("2", "done"))
		}
	}))
	defer node.Close()
	line := "messages delete q --id a --yes --admin-url " + node.URL
	wantSuccess(t, line, "Removed 2 messages.")
	wantFailure(t, line+" --vhost failing", "unknown: w Removed 1 message. the command has stopped early")
}

func TestEveryWayToMoveManyMessagesKeepsTheirOrder(t *testing.T) {
	t.Parallel()
	s := serveNode(t)
	c := &adminclient.Client{URL: s.admin, User: "guest:guest"}
	conn, err := amqp.Dial(s.amqp)
	succeeds(t, err)
	defer conn.Close()
	ch, err := conn.Channel()
	succeeds(t, err)
	succeeds(t, ch.Tx())
	list := func(queue string) (ids, handles []string) {
		plan, err := c.RepairMessages("/", api.RepairRemove, api.MessageSelection{Queue: queue, Header: "account=A"}, true)
		succeeds(t, err)
		for _, m := range plan.Messages {
			ids = append(ids, m.ID)
			handles = append(handles, m.Handle)
		}
		return ids, handles
	}
	for i, way := range []struct {
		flags      string
		priorities int
	}{{"--header account=A", 2}, {"--header account=A --yes", 2}, {"--handle ALL", 1}, {"--handle ALL --yes", 1}} {
		from, to := fmt.Sprint("from", i), fmt.Sprint("to", i)
		for name, arguments := range map[string]amqp.Table{from: {"x-max-priority": 1}, to: nil} {
			_, err := ch.QueueDeclare(name, true, false, false, false, arguments)
			succeeds(t, err)
		}
		const count = api.RepairsMax + 100
		for n := range count {
			m := amqp.Publishing{MessageId: fmt.Sprint(n), Priority: uint8(n % way.priorities), Headers: amqp.Table{"account": "A"}}
			succeeds(t, ch.Publish("", from, false, false, m))
		}
		succeeds(t, ch.TxCommit())
		want, handles := list(from)
		slices.Reverse(handles)
		flags := strings.Replace(way.flags, "ALL", strings.Join(slices.Repeat(handles, 2), ","), 1)
		out := answering(strings.NewReader("y\n"), fmt.Sprintf("messages move %s --to %s --admin-url %s %s", from, to, s.admin, flags))
		if got, _ := list(to); len(got) != count || !slices.Equal(got, want) || !strings.HasSuffix(out, "error: <nil>") {
			t.Errorf("%s: the destination has %v; the output ends with %s", way.flags, got, out[max(len(out)-200, 0):])
		}
	}
}
