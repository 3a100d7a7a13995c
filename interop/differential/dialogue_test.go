package differential

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// surface is an area in which the brokers are compared, such as streams, with the function that
// generates random conversations about it.
type surface struct {
	name     string
	play     func(*dialogue)
	recorded uint64 // seeds from 1 whose answers are in testdata
}

var surfaces = []surface{
	{"socket", playSocket, 24},
	{"frames", playFrames, 3},
	{"queues", playQueues, 20},
	{"hashing", playHashing, 16},
	{"requeues", playRequeues, 8},
	{"streams", playStreams, 10},
	{"filters", playFilters, 10},
	{"permissions", playPermissions, 8},
	{"links", playLinks, 20},
	{"outcomes", playOutcomes, 20},
	{"management", playManagement, 12},
	{"messages", playMatrix, 48},
	{"stomp", playSTOMP, 48},
	{"stomp-frames", playSTOMPFrames, 3},
	{"mqtt", playMQTT, 28},
	{"mqtt-packets", playMQTTPackets, 3},
}

// target holds the addresses of a broker on which the test users have been created.
type target struct {
	address, admin, stompAddress, mqttAddress string
	// requeueTime is the wait for a requeue. RabbitMQ may answer a later command first.
	requeueTime time.Duration
	// setAlarm changes the limit of an alarm. Only the targets of a series have it.
	setAlarm func(a alarm, limit int64) error
}

// The users besides guest. They may configure, write and read the objects whose names contain
// "+c", "+w" and "+r". Only writer may also write to the default exchange.
const (
	limited = "limited"
	writer  = "writer"
)

func prepare(t *testing.T, b target) target {
	t.Helper()
	for user, write := range map[string]string{limited: `\+w`, writer: `\+w|^amq\.default$`} {
		for _, x := range []struct {
			path string
			body map[string]any
		}{
			{"users/" + user, map[string]any{"password": user, "tags": ""}},
			{"permissions/%2F/" + user, map[string]any{"configure": `\+c`, "write": write, "read": `\+r`}},
		} {
			if status, err := b.call(t.Context(), http.MethodPut, x.path, x.body); err != nil || status/100 != 2 {
				t.Fatalf("PUT %s: %d %v", x.path, status, err)
			}
		}
	}
	return b
}

// node returns the node for a surface's conversations: usual, unless the surface needs other settings.
func (s surface) node(t *testing.T, usual target) target {
	if s.name == "requeues" {
		return startNodeLikeRabbitMQ42(t)
	}
	return usual
}

func startNode(t *testing.T, args ...string) target {
	t.Helper()
	n := harness.Start(t, harness.Options{FrontEnds: true, Args: args}).Node(1)
	return prepare(t, target{address: n.AMQP, admin: "http://" + n.Admin, stompAddress: n.STOMP, mqttAddress: n.MQTT})
}

func (b target) url(user string) string { return "amqp://" + user + ":" + user + "@" + b.address + "/" }

func (b target) call(ctx context.Context, method, path string, body any) (status int, err error) {
	text, err := json.Marshal(body)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, method, b.admin+"/api/"+path, bytes.NewReader(text))
	if err != nil {
		return 0, err
	}
	req.SetBasicAuth("guest", "guest")
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, err
	}
	return resp.StatusCode, resp.Body.Close()
}

// line is a question and a broker's answer. The topic is the method or field, for the report.
type line struct{ topic, detail, answer string }

func (l line) question() string { return strings.TrimSpace(l.topic + " " + l.detail) }
func (l line) String() string   { return l.topic + "\t" + l.detail + "\t" + l.answer }

// dialogue is the conversation of one seed with one broker. It does not need the other broker, so
// its answers can be recorded. It asks only questions whose answers do not depend on timing.
type dialogue struct {
	*rand.Rand
	target
	ctx     context.Context
	seed    uint64
	mark    string // makes names unique
	lines   []line
	cleanup []func()
}

// dialogueLimit is the timeout of one test conversation with a broker.
const dialogueLimit = 2 * time.Minute

// aborted is the panic that ends a test conversation that cannot continue.
type aborted struct{ error }

// errStalled aborts a test conversation in which the host stalled for so long that an answer means
// nothing.
var errStalled = errors.New("the host stalled")

// dialogue runs the conversation that a seed generates, and repeats it if the host stalled.
func (s surface) dialogue(ctx context.Context, b target, seed uint64) (lines []line) {
	for range 5 {
		if lines = s.playOnce(ctx, b, seed); !slices.Contains(lines, line{topicAborted, "", errStalled.Error()}) {
			break
		}
	}
	return lines
}

func (s surface) playOnce(ctx context.Context, b target, seed uint64) (lines []line) {
	ctx, cancel := context.WithTimeout(ctx, dialogueLimit)
	defer cancel()
	d := &dialogue{Rand: rand.New(rand.NewPCG(seed, 2)), target: b, ctx: ctx, seed: seed, mark: fmt.Sprintf("-%016x", rand.Uint64())}
	defer func() {
		switch p := recover().(type) {
		case nil:
		case aborted:
			d.note(topicAborted, "", p.error)
		default:
			panic(p)
		}
		for i := range d.cleanup {
			d.cleanup[len(d.cleanup)-1-i]()
		}
		lines = d.lines
	}()
	s.play(d)
	return nil
}

const topicAborted = "aborted"

func (d *dialogue) must(err error) {
	if err != nil {
		panic(aborted{err})
	}
}

// note records a question and the broker's answer for comparison, without the parts that differ
// between runs.
func (d *dialogue) note(topic, detail string, answer any) {
	plain := strings.NewReplacer(d.mark, "", "\t", `\t`, "\n", `\n`, "\r", `\r`, "\x00", `\0`, "\xff\x01", `\xff\x01`)
	d.lines = append(d.lines, line{topic, plain.Replace(detail), given.ReplaceAllString(plain.Replace(fmt.Sprint(answer)), "amq.$1")})
}

func (d *dialogue) chance(percent int) bool { return d.IntN(100) < percent }

func oneOf[T any](d *dialogue, from ...T) T { return from[d.IntN(len(from))] }

// option is an argument or field, with the values from which the tests choose.
type option struct {
	key    string
	values list
}

// some returns up to n of the options, each with one of its values.
func (d *dialogue) some(n int, options []option) map[string]any {
	chosen := map[string]any{}
	for range d.IntN(n + 1) {
		o := oneOf(d, options...)
		chosen[o.key] = oneOf(d, o.values...)
	}
	return chosen
}

// later removes an object by the HTTP API when the test conversation ends.
func (d *dialogue) later(kind, name string) string {
	d.cleanup = append(d.cleanup, func() { _, _ = d.call(d.ctx, http.MethodDelete, kind+"/%2F/"+name, nil) })
	return name
}

// typed formats a value with its type.
func typed(v any) string {
	if t, ok := v.(time.Time); ok {
		return fmt.Sprint("time ", t.UnixMilli())
	}
	if v == nil {
		return "none"
	}
	return fmt.Sprintf("%T %v", v, v)
}

// connectTo returns a socket that lasts for the dialogue.
func (d *dialogue) connectTo(address string) net.Conn {
	conn, err := net.Dial("tcp", address)
	d.must(err)
	d.cleanup = append(d.cleanup, func() { _ = conn.Close() })
	deadline, _ := d.ctx.Deadline()
	d.must(conn.SetDeadline(deadline))
	return conn
}

// fetch decodes the HTTP API's answer to a GET.
func (d *dialogue) fetch(path string, into any) {
	r, err := (&visit{dialogue: d, user: "guest"}).send("GET "+path, nil)
	d.must(errors.Join(err, json.Unmarshal(r.body, into)))
}

// create puts an object by the HTTP API, and deletes it when the test conversation ends.
func (d *dialogue) create(path string, body any) {
	status, err := d.call(d.ctx, http.MethodPut, path, body)
	d.must(err)
	d.note("PUT", path, status)
	d.cleanup = append(d.cleanup, func() { _, _ = d.call(d.ctx, http.MethodDelete, path, nil) })
}
