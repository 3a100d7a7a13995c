package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// detective asks a node where its messages went.
type detective struct {
	*testing.T
	node *harness.Node
	ch   *amqp.Channel
}

func (d detective) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d detective) declare(queue string, arguments amqp.Table) {
	d.Helper()
	_, err := d.ch.QueueDeclare(queue, true, false, false, false, arguments)
	d.must(err)
}

func (d detective) publish(exchange, key string, m amqp.Publishing) {
	d.Helper()
	confirm, err := d.ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
	d.must(err)
	confirm.Wait()
}

func (d detective) consume(queue, tag string) <-chan amqp.Delivery {
	d.Helper()
	deliveries, err := d.ch.Consume(queue, tag, false, false, false, false, nil)
	d.must(err)
	return deliveries
}

// finds runs a search, whose output or error must have the texts. It must lack those that begin
// with "!".
func (d detective) finds(flags string, texts ...string) {
	d.Helper()
	out, err := d.node.Command(d.Context(), strings.Fields("messages find "+flags)...)
	all := fmt.Sprintf("%s%v", out, err)
	for _, text := range texts {
		if text, absent := strings.CutPrefix(text, "!"); strings.Contains(all, text) == absent {
			d.Errorf("%s: the output has %q: %v\n%.3000s", flags, text, absent, all)
		}
	}
}

const traceID = "0af7651916cd43dd8448eb211c80319c"

// loseMessages lets one message meet each outcome, and returns the bodies of the purged ones.
func (d detective) loseMessages() (purged [][]byte) {
	d.must(d.node.Put(d.Context(), "/api/policies/%2F/brief", `{"pattern":"^brief$","definition":{"message-ttl":0}}`))
	for _, queue := range []string{"brief", "dead", "orders", "stuck", "shared"} {
		d.declare(queue, nil)
	}
	d.declare("short", amqp.Table{"x-max-length": 1})
	d.declare("picky", amqp.Table{
		"x-queue-type":              "quorum",
		"x-delivery-limit":          1,
		"x-dead-letter-exchange":    "",
		"x-dead-letter-routing-key": "dead",
	})
	d.must(d.ch.QueueBind("orders", "eu.*", "amq.topic", false, nil))
	d.publish("amq.topic", "us.created", amqp.Publishing{MessageId: "stray", CorrelationId: "c-1", Body: []byte("confidential"),
		Headers: amqp.Table{"tenant": 42, "traceparent": "00-" + traceID + "-b7ad6b7169203331-01"}})
	for _, queue := range []string{"brief", "short", "picky", "stuck", "shared"} {
		d.publish("", queue, amqp.Publishing{MessageId: "m-" + queue})
	}
	for range 2 {
		d.publish("", "short", amqp.Publishing{MessageId: "twice", Headers: amqp.Table{"x-dedup-id": "d-1"}})
	}
	picky := d.consume("picky", "worker")
	d.must((<-picky).Reject(true))
	d.must((<-picky).Reject(true))
	<-d.consume("stuck", "sleeper")
	d.must((<-d.consume("shared", "intruder")).Ack(false))
	purged = [][]byte{[]byte("first"), bytes.Repeat([]byte("large"), 2<<20), bytes.Repeat([]byte("again"), 2<<20), []byte("last")}
	for _, body := range purged {
		d.publish("amq.topic", "eu.created", amqp.Publishing{Body: body, Headers: amqp.Table{"n": int16(7)}})
	}
	_, err := d.ch.QueuePurge("orders", false)
	d.must(err)
	return purged
}

func TestOneCommandExplainsEachOutcomeOfAMessage(t *testing.T) {
	token := filepath.Join(t.TempDir(), "token")
	d := detective{T: t}
	d.must(os.WriteFile(token, []byte("a-token-of-enough-characters"), 0o600))
	d.node = harness.Start(t, harness.Options{LinkTokens: token}).Node(1)
	conn, err := amqp.DialConfig(d.node.URL(), amqp.Config{Properties: amqp.Table{"x-session-id": "s", "connection_name": "billing-3"}})
	d.must(err)
	defer conn.Close()
	d.ch, err = conn.Channel()
	d.must(err)
	d.must(d.ch.Confirm(false))
	d.declare("old", nil)
	d.publish("", "old", amqp.Publishing{MessageId: "m-old", Body: []byte("in the snapshot")})
	backups := t.TempDir()
	follower := exec.Command(harness.Binary(t), "backup", "run", "--follow",
		"--source", d.node.Link, "--link-token-file", token, "--to", backups)
	follower.Stderr = t.Output()
	d.must(follower.Start())
	defer func() {
		_ = follower.Process.Kill()
		_ = follower.Wait()
	}()
	d.awaitBackup(backups, "--id=m-old", "waiting")
	purged := d.loseMessages()
	d.awaitBackup(backups, "--outcome=purged", "orders: purged")
	d.finds("--id m-old --bodies --from "+backups, "in the snapshot", "published before the history begins")
	d.finds("--vhost typo --from "+backups, "has no vhost")
	d.finds("--outcome purged,dropped --from "+backups, "delivery limit", "orders: purged [user guest", "completely")

	d.finds("--id stray", "unroutable", "'eu.*' to 'orders'", "completely", "!confidential")
	d.finds("--outcome expired", "m-brief", "published", "message-ttl 0, from policy 'brief'")
	d.finds("--id m-short", "dropped by the length limit (x-max-length 1")
	d.finds("--id m-picky", "delivered again", "delivery limit (x-delivery-limit 1", "dead: waiting, position 1 of 1")
	d.finds("--dedup-id d-1 --outcome duplicate", "twice", "refused as a duplicate", "!enqueued")
	d.finds("--id m-stuck", "held without an acknowledgement [consumer sleeper, user guest, client billing-3")
	d.finds("--id m-shared --since 1h", "shared: acknowledged [consumer intruder")
	for _, selector := range []string{"--correlation-id c-1", "--header tenant=42", "--trace-id " + traceID, "--routing-key us.created"} {
		d.finds(selector+" --bodies --json", `"payload":"confidential"`, "!m-brief")
	}
	d.finds("--id none", `Not found in vhost /: id "none"`)
	d.finds("--id stray --until 1h", "Not found")
	d.finds("--id none --since 30d", "!Not found", "the history begins")
	d.finds("--limit 2", "more match", "!completely")
	d.finds("--outcome lost", "unknown outcome")
	d.finds("--id= --republish --yes", "--id is empty")
	d.checkPermissions()

	d.finds("--outcome purged --republish", "nothing was republished", "4 to queue orders")
	d.finds("--id m-shared --republish --yes", "no queue has lost")
	d.finds("--id stray --republish --yes", "reaches no queue")
	d.finds("--id stray --republish --yes --to-queue dead", "Republished 1 message")
	for _, source := range []string{"", " --again --from " + backups} {
		d.finds("--queue orders --outcome purged --republish --yes"+source,
			"orders: purged [user guest", "Republished 4 messages", "!largelarge")
		for i, body := range purged {
			m, _, err := d.ch.Get("orders", true)
			if err != nil || !bytes.Equal(m.Body, body) || m.Headers["n"] != int16(7) || int(m.MessageCount) != len(purged)-1-i {
				t.Errorf("message %d returns with %d bytes and the headers %v, before %d others: %v",
					i, len(m.Body), m.Headers, m.MessageCount, err)
			}
		}
	}
	for _, source := range []string{"", " --from " + backups} {
		d.finds("--queue orders --outcome purged --republish --yes"+source, "Republished 0 messages", "Skipped 4 messages from earlier")
	}
	d.finds("--queue orders --outcome purged --republish --yes --limit 3", "incomplete: more messages match")
	d.finds("--id none --republish --yes", "nothing was republished")
	d.finds("--id m-old --republish --yes --user clerk:p --from "+backups, "403 forbidden")
	audit, err := d.node.Do(t.Context(), "GET", "/api/audit", nil)
	if !bytes.Contains(audit, []byte("messages_searched")) || !bytes.Contains(audit, []byte("messages_republished")) {
		t.Errorf("the audit log has %s: %v", audit, err)
	}
}

func (d detective) awaitBackup(dir, flag, text string) {
	harness.Eventually(d.T, func(ctx context.Context) error {
		out, err := d.node.Command(ctx, "messages", "find", "--from", dir, flag)
		if all := fmt.Sprintf("%s%v", out, err); !strings.Contains(all, text) {
			time.Sleep(time.Second) // each attempt reads the whole backup
			return errors.New(all)
		}
		return nil
	})
}

func (d detective) checkPermissions() {
	d.must(d.node.Put(d.Context(), "/api/users/clerk", `{"password":"p","tags":"monitoring"}`))
	const clerk = " --user clerk:p"
	d.finds(clerk, "403")
	d.must(d.node.Put(d.Context(), "/api/permissions/%2F/clerk", `{"configure":"","write":"","read":"^dead$"}`))
	d.finds("--limit 1 --bodies"+clerk, "m-picky", "dead: waiting", "!picky: ", "!more match", "!session s", "that you may read")
	d.finds("--id stray"+clerk, "!stray in vhost")
	d.finds("--queue orders"+clerk, "403")
	d.finds("--outcome unroutable"+clerk, "403")
	d.finds("--id m-picky --republish --yes"+clerk, "403")

	d.must(d.node.Put(d.Context(), "/api/permissions/%2F/clerk", `{"configure":"","write":".*","read":"^dead$"}`))
	var found struct{ Messages []struct{ Ref string } }
	d.must(d.node.Get(d.Context(), "/api/message-history/%2F?id=m-stuck", &found))
	answer, err := http.Post("http://clerk:p@"+d.node.Admin+"/api/message-history/%2F/republish", "application/json",
		strings.NewReader(`{"to_queue":"dead","refs":["`+found.Messages[0].Ref+`"]}`))
	d.must(err)
	d.must(answer.Body.Close())
	if answer.StatusCode != http.StatusForbidden {
		d.Errorf("republishing without the tag administrator gives %s", answer.Status)
	}
}

func TestASearchSpansSeveralEncryptedBackups(t *testing.T) {
	d := detective{T: t, node: harness.Start(t, harness.Options{}).Node(1)}
	run := func(args ...string) {
		t.Helper()
		_, err := d.node.Command(t.Context(), args...)
		d.must(err)
	}
	identity, err := age.GenerateHybridIdentity()
	d.must(err)
	key := filepath.Join(t.TempDir(), "key")
	d.must(os.WriteFile(key, []byte(identity.String()), 0o600))
	backups := t.TempDir()
	conn, err := amqp10.Dial(t.Context(), d.node.URL(), nil)
	d.must(err)
	defer conn.Close()
	session, err := conn.NewSession(t.Context(), nil)
	d.must(err)
	run("queues", "add", "q")
	sender, err := session.NewSender(t.Context(), "/queues/q", nil)
	d.must(err)
	for _, m := range []*amqp10.Message{{Data: [][]byte{[]byte("monday")}}, {Value: []any{"tuesday"}}} {
		d.must(sender.Send(t.Context(), m, nil))
		run("backup", "run", "--to", backups, "--encrypt-to", identity.Recipient().String())
		run("queues", "purge", "q")
	}
	d.finds("--from "+backups, "--identity-file", "!Not found")
	from := " --from " + backups + " --identity-file " + key
	d.finds("--id none"+from, "no backup has the events", "!Not found")
	d.finds("--bodies --republish --yes"+from, "monday", "Republished 2 messages")
	receiver, err := session.NewReceiver(t.Context(), "/queues/q", &amqp10.ReceiverOptions{Credit: 2})
	d.must(err)
	ctx, cancel := context.WithTimeout(t.Context(), harness.Timeout)
	defer cancel()
	for _, want := range []string{"monday <nil>", " [tuesday]"} {
		m, err := receiver.Receive(ctx, nil)
		d.must(err)
		if got := fmt.Sprintf("%s %v", m.GetData(), m.Value); got != want {
			t.Errorf("received %q, want %q", got, want)
		}
	}
	_, err = d.node.Do(ctx, "POST", "/api/message-history/%2F/republish",
		strings.NewReader(`{"to_queue":"q","refs":["1-1"],"records":["AQABcQIAAAU="]}`))
	if !strings.Contains(fmt.Sprint(err), "malformed") {
		t.Errorf("a record without its body gives %v", err)
	}
}
