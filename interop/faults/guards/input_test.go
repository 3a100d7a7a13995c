package guards

import (
	"bytes"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawlink"
)

// go-amqp cannot encode an array of described values. The client sends a string of the same encoded
// length, and a wrapper of the socket substitutes the array.
const (
	standIn      = "??????"
	encodedText  = "\xa1\x06" + standIn
	encodedArray = "\xe0\x06\x02\x00\xa3\x01t\x40"
)

type arrayConn struct{ net.Conn }

func (c arrayConn) Write(b []byte) (int, error) {
	return c.Conn.Write(bytes.Replace(b, []byte(encodedText), []byte(encodedArray), 1))
}

func session10(t *testing.T, n *harness.Node) *amqp10.Session {
	t.Helper()
	socket, err := net.Dial("tcp", n.AMQP)
	check(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	conn, err := amqp10.NewConn(bounded(t), arrayConn{socket}, &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain("guest", "guest")})
	check(t, err)
	s, err := conn.NewSession(bounded(t), nil)
	check(t, err)
	return s
}

func send10(t *testing.T, s *amqp10.Session, queue string, m *amqp10.Message) {
	t.Helper()
	out, err := s.NewSender(bounded(t), "/queues/"+queue, nil)
	check(t, err)
	check(t, out.Send(bounded(t), m, nil))
}

func TestAnArrayOfDescribedValuesIsDeliveredWithoutACrash(t *testing.T) {
	t.Parallel()
	n := start(t)
	channel(t, n, "/", "q")
	s := session10(t, n)
	send10(t, s, "q", &amqp10.Message{Annotations: amqp10.Annotations{"x-opt-list": standIn}, Data: [][]byte{[]byte("the body")}})

	in, err := rawlink.Dial(n.URL()) // this client does not decode annotations
	check(t, err)
	defer in.Close()
	check(t, in.Consume("q", 1), in.Flush())
	if d, err := in.Next(); err != nil || string(d.Body) != "the body" {
		t.Fatalf("received %q: %v\n%s", d.Body, err, n.LogTail(2000))
	}
}

func longKeys(count, length int) (keys []any) {
	for i := range count {
		keys = append(keys, fmt.Sprintf("%0*d", length, i))
	}
	return keys
}

// Without a limit, applying this publish takes ten minutes.
func TestSelectorsTimesCCKeysDoNotStallTheGroup(t *testing.T) {
	t.Parallel()
	n := start(t)
	other, ch := channel(t, n, "/", "other"), channel(t, n, "/")
	for i := range 10 {
		q, err := ch.QueueDeclare(fmt.Sprint("q", i), true, false, false, false, nil)
		check(t, err, ch.QueueBind(q.Name, "#", "amq.topic", false, amqp.Table{
			"x-selector": fmt.Sprint(strings.Repeat("a+", 2039), "a=", i),
		}))
	}
	check(t, ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm("amq.topic", "k", false, false, amqp.Publishing{
		Headers: amqp.Table{"a": make([]byte, 100_000), "CC": longKeys(1000, 4)},
	})
	check(t, err)
	if _, err := confirm.WaitContext(bounded(t)); err != nil {
		t.Fatalf("the publish is neither confirmed nor refused: %v", err)
	}
	send(t, other, "other", "still served")
}

func TestAPolicyPatternThatIsTooCostlyIsRefused(t *testing.T) {
	t.Parallel()
	policy := `{"pattern":"` + strings.Repeat("(?:.?){1000}", 85) + `!","definition":{"max-length":1}}`
	if err := start(t).Put(bounded(t), "/api/policies/%2F/p", policy); err == nil || !strings.Contains(err.Error(), "400") {
		t.Errorf("got %v, want status 400", err)
	}
}

func TestAnOpenTransactionDoesNotPreventABackup(t *testing.T) {
	t.Parallel()
	n, backup := startWithBackup(t, token, token)
	ch := channel(t, n, "/")
	_, err := ch.QueueDeclare("q", true, false, false, false, amqp.Table{"x-dead-letter-exchange": ""})
	check(t, err, ch.Tx())
	headers := amqp.Table{"CC": longKeys(1000, 120)}
	for range 300 {
		_ = ch.Publish("", "q", false, false, amqp.Publishing{Headers: headers}) // the broker may refuse the transaction
	}
	_ = ch.Qos(1, 0, false) // returns after the publishes
	run(t, backup...)
}

// Counting lines from the start of the file for each object would read 2 TB here.
func TestReadingDefinitionsIsLinear(t *testing.T) {
	t.Parallel()
	const exchange = `{"name":"x","type":"direct","durable":true},`
	text := "{" + strings.Repeat("\n", 19<<20) + `"exchanges":[` + strings.Repeat(exchange, 100_000) + `{"name":"last","type":"none"}]}`
	_, err := start(t).Do(bounded(t), http.MethodPost, "/api/definitions/%2F", strings.NewReader(text))
	if err == nil || !strings.Contains(err.Error(), "400") || !strings.Contains(err.Error(), "last") {
		t.Errorf("got %.300v, want status 400 for the last exchange", err)
	}
}

func TestARefusedRequestLogsNoPassword(t *testing.T) {
	t.Parallel()
	n := start(t)
	check(t, n.Put(bounded(t), "/api/users/viewer", `{"password":"viewer","tags":"management"}`))
	answer, err := http.Get("http://viewer:viewer@" + n.Admin + "/api/auth/hash_password/s3cret")
	check(t, err)
	check(t, answer.Body.Close())
	if log := n.LogTail(1 << 20); answer.StatusCode == http.StatusOK || strings.Contains(log, "s3cret") {
		t.Errorf("status %d, and the log is:\n%s", answer.StatusCode, log)
	}
}

func TestListingsPrintNoControlCharacters(t *testing.T) {
	t.Parallel()
	n := start(t)
	channel(t, n, "/", "left\u202eright")
	if out := run(t, "queues", "list", "--admin-url", "http://"+n.Admin); !strings.Contains(out, "right") ||
		strings.Contains(out, "\u202e") {
		t.Errorf("printed %+q", out)
	}
}
