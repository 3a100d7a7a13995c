package differential

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/internal/stomptest"
)

// stompClient notes a broker's answers to STOMP frames.
type stompClient struct {
	*stomptest.Client
	d *dialogue
}

func (d *dialogue) dialSTOMP() *stompClient {
	return &stompClient{stomptest.On(d.connectTo(d.stompAddress)), d}
}

func (d *dialogue) stomp(user string, headers ...string) *stompClient {
	c := d.dialSTOMP()
	_, err := c.Connect(append(headers, "login:"+user, "passcode:"+user)...)
	d.must(err)
	return c
}

// headers returns up to n of the options as NAME:VALUE.
func (d *dialogue) headers(n int, options []option) (headers []string) {
	for name, value := range d.some(n, options) {
		headers = append(headers, fmt.Sprint(name, ":", value))
	}
	return headers
}

var stompNames = regexp.MustCompile(`(session-|stomp-subscription-)[\w-]{22}|(RabbitMQ/)[\d.]+`)

// anonymized formats v without the names that a broker generates.
func anonymized(v any) string { return stompNames.ReplaceAllString(fmt.Sprint(v), "$1$2") }

// answer describes the broker's next reply. Of an error it gives the title, the text if that is
// AMQP's, and whether the connection survives.
func (c *stompClient) answer() string {
	f, err := c.Reply()
	switch {
	case err == nil:
		return anonymized(f)
	case errors.Is(err, os.ErrDeadlineExceeded):
		c.d.must(err)
	case f.Command != "ERROR":
		return "closed"
	}
	text := f.Headers["message"]
	if strings.Contains(text, "_") {
		text += ": " + anonymized(strings.TrimSpace(f.Body))
	}
	if errors.As(c.Do(stomptest.New("PROBE")), &f) {
		return text + ", open"
	}
	return text + ", closed"
}

// do sends a frame, notes the answer, and reports whether that is a receipt.
func (c *stompClient) do(f stomptest.Frame) bool {
	detail := anonymized(f.Headers)
	f.Headers["receipt"] = "r"
	c.d.must(c.Post(f))
	answer := c.answer()
	c.d.note(f.Command, detail, answer)
	return strings.HasPrefix(answer, "RECEIPT")
}

func (c *stompClient) message() stomptest.Frame {
	m, err := c.Message()
	c.d.must(err)
	return m
}

func (c *stompClient) noteMessage() stomptest.Frame {
	m := c.message()
	c.d.note("MESSAGE", "", anonymized(m))
	return m
}

// The frames that playSTOMPFrames sends first, and after a login. A bar stands for a line end.
var (
	stompOpenings = []string{
		"CONNECT||", "STOMP|accept-version:1.0,1.1||", "CONNECT\r|accept-version:1.2,1.1,2.0\r|\r|", "CONNECT|accept-version:2.0||",
		"||CONNECT|login: guest|passcode: guest||", "CONNECT|login:guest|passcode:wrong||", "CONNECT|host:nowhere||",
		"CONNECT|host:/|host:nowhere||", "CONNECT|heart-beat:10000,20000||", "CONNECT|heart-beat:0,10||", "CONNECT|heart-beat:soon||",
		"CONNECT|receipt:r||", "SEND|destination:/topic/t||",
	}
	stompFrames = []string{
		"NOPE||", "send|destination:/topic/t||", "DISCONNECT||", "CONNECT||", "SEND||", "SUBSCRIBE|id:1||", "UNSUBSCRIBE||",
		"UNSUBSCRIBE|id:1||", "UNSUBSCRIBE|id:/temp-queue/t||", "UNSUBSCRIBE|destination:/topic/t||",
		"SUBSCRIBE|destination:/topic/t|durable:true||", "SUBSCRIBE|destination:/topic/t|ack:never||",
		"SUBSCRIBE|destination:/topic/t|selector:a = 1||", "SUBSCRIBE|destination:/topic/t|x-max-length:many||",
		"SUBSCRIBE|destination:/topic/t|x-queue-type:quorum||", "ACK||", "NACK|id:1||", "BEGIN||", "COMMIT||", "ABORT|transaction:t||",
		"COMMIT|transaction:t||", "BEGIN|transaction:t||body", "SEND|destination:/topic/t|transaction:t||",
		"SEND|destination:/topic/t|message-id:1||", "SEND|destination:/topic/t|user-id:other||",
		"SEND|destination:/topic/t|expiration:soon||", "SEND|destination:/topic/t|priority:high||",
		"SEND|destination:/topic/t|persistent:yes||", "SEND|destination:/topic/t|a:b:c||", `SEND|destination:/topic/t|a:\t||`,
		"SEND|destination:/topic/t|colon||", "SEND|destination:/topic/t|content-length:1||ab",
		"SEND|destination:/topic/t|content-length:3||a\x00b",
	}
	stompDestinations = []string{
		"", "/", "a/b", "/nope/a", "/queues/a", "/queue", "/queue/", "/queue/a/b", "/queue/amq.a", "/topic", "/topic/", "/topic/a/b",
		"/exchange", "/exchange//k", "/exchange/missing", "/exchange/amq.direct/", "/exchange/amq.direct/a/b", "/amq/queue",
		"/amq/queue/missing", "/temp-queue/t", "/reply-queue/a/b",
	}
)

// playSTOMPFrames sends odd and malformed frames, each on a connection of its own. Three seeds
// cover all of them.
func playSTOMPFrames(d *dialogue) {
	try := func(c *stompClient, topic, text string) {
		_, err := c.Write([]byte(strings.ReplaceAll(text, "|", "\n") + "\x00"))
		d.must(err)
		d.note(topic, text, c.answer())
		_ = c.Close()
	}
	switch d.seed % 3 {
	case 0:
		for _, text := range stompOpenings {
			try(d.dialSTOMP(), "STOMP opening", text)
		}
	case 1:
		for _, text := range stompFrames {
			try(d.stomp("guest"), "STOMP frame", strings.Replace(text, "||", "|receipt:r||", 1))
		}
	default:
		for _, to := range stompDestinations {
			d.stomp("guest").do(stomptest.Send(to, ""))
			d.stomp("guest").do(stomptest.New("SUBSCRIBE", "destination:"+to))
		}
	}
}

var stompQueueOptions = []option{
	{"durable", list{true, false}},
	{"auto-delete", list{true, false}},
	{"exclusive", list{true, false}},
	{"x-max-length", list{10}},
	{"x-max-length-bytes", list{1000}},
	{"x-message-ttl", list{600000}},
	{"x-expires", list{600000}},
	{"x-max-priority", list{3}},
	{"x-dead-letter-exchange", list{"none"}},
	{"x-overflow", list{"reject-publish"}},
}

// playSTOMP plays one of the conversations about STOMP's features.
func playSTOMP(d *dialogue) {
	plays := []func(*dialogue){
		playSTOMPDestination, playSTOMPAcknowledgements, playSTOMPDestination, playSTOMPDurable,
		playSTOMPDestination, playSTOMPAcknowledgements, playSTOMPReply, playSTOMPStream,
	}
	plays[d.seed%uint64(len(plays))](d)
}

func (d *dialogue) noteQueue(name string) {
	var q struct {
		Durable, Exclusive bool
		AutoDelete         bool `json:"auto_delete"`
		Arguments          map[string]any
		Error              string
	}
	d.fetch("/queues/%2F/"+name+"?disable_stats=true", &q)
	delete(q.Arguments, "x-queue-type")
	d.note("STOMP queue", "durable", fmt.Sprint(q.Durable, ", exclusive: ", q.Exclusive))
	d.note("STOMP queue", "auto-delete", fmt.Sprint(q.AutoDelete, q.Arguments, q.Error))
}

func playSTOMPDestination(d *dialogue) {
	name := d.later("queues", oneOf(d, "q", "q", "q%2Fr")+d.mark)
	to := oneOf(d, "", "/queue/", "/topic/", "/topic/ü%", "/exchange/amq.direct/", "/exchange/amq.topic/") + name
	c := d.stomp(oneOf(d, "guest", "guest", "guest", "guest", "guest", limited))
	headers := append(d.headers(5, stompQueueOptions), "id:s", "destination:"+to, "x-queue-name:"+strings.ReplaceAll(name, "%2F", "/"))
	if !c.do(stomptest.New("SUBSCRIBE", headers...)) {
		return
	}
	d.noteQueue(name)
	c.do(stomptest.Send(to, "body"))
	c.noteMessage()
	d.stomp("guest").do(stomptest.Send(to, "", d.headers(1, []option{{"persistent", list{true, false}}})...))
	c.do(stomptest.New(oneOf(d, "SUBSCRIBE", "UNSUBSCRIBE"), "id:s", "destination:/amq/queue/"+name))
}

// playSTOMPAcknowledgements settles one of three messages, and notes those that remain.
func playSTOMPAcknowledgements(d *dialogue) {
	to := "/queue/" + d.later("queues", "q"+d.mark)
	version := oneOf(d, "1.0", "1.1", "1.2")
	c := d.stomp("guest", "accept-version:"+version)
	c.do(stomptest.New("SUBSCRIBE", oneOf(d, "id:s", "a:b"), "destination:"+to, "prefetch-count:3",
		"ack:"+oneOf(d, "client", "client-individual")))
	var ids []string
	for _, body := range []string{"a", "b", "c"} {
		c.do(stomptest.Send(to, body))
		ids = append(ids, c.noteMessage().Headers["message-id"])
	}
	name := map[bool]string{false: "message-id:", true: "id:"}[version == "1.2"]
	ack := stomptest.New(oneOf(d, "ACK", "NACK"), name+oneOf(d, ids...), oneOf(d, "a:b", "requeue:false"))
	if d.chance(50) {
		ack.Headers["transaction"] = "t"
		c.do(stomptest.New("BEGIN", "transaction:t"))
		d.must(c.Post(stomptest.Send(to, "d", "transaction:t")))
		c.do(ack)
		c.do(stomptest.New(oneOf(d, "COMMIT", "ABORT"), "transaction:t"))
	} else {
		c.do(ack)
	}
	c.do(stomptest.Send(to, "last"))
	c.do(stomptest.New("DISCONNECT"))
	c = d.stomp("guest")
	c.do(stomptest.New("SUBSCRIBE", "destination:"+to))
	for body := ""; body != "last"; {
		body = c.message().Body
		d.note("MESSAGE", "left", body)
	}
}

// playSTOMPDurable compares the generated name of a durable subscription's queue too, so its names
// depend on the seed alone.
func playSTOMPDurable(d *dialogue) {
	to := fmt.Sprint("/topic/durable.", oneOf(d, "a", "ü", "a%2Fb"), d.seed)
	headers := []string{"destination:" + to, "id:" + oneOf(d, "s", "ü", ""), oneOf(d, "durable:true", "persistent:true")}
	subscribe := func() *stompClient {
		c := d.stomp("guest")
		c.do(stomptest.New("SUBSCRIBE", append(headers, "auto-delete:false")...))
		return c
	}
	subscribe().do(stomptest.New("DISCONNECT"))
	refusal := d.stomp(limited).Do(stomptest.New("SUBSCRIBE", headers...))
	name := stompNames.FindString(fmt.Sprint(refusal))
	d.note("STOMP queue", "name", name)
	d.noteQueue(d.later("queues", name))
	d.stomp("guest").do(stomptest.Send(to, "kept"))
	c := subscribe()
	c.noteMessage()
	c.do(stomptest.New("UNSUBSCRIBE", headers[:2+d.IntN(2)]...))
	d.noteQueue(name)
}

func playSTOMPReply(d *dialogue) {
	owner := d.client("guest")
	q := owner.queue("q", nil)
	asker, server := d.stomp("guest"), d.stomp("guest")
	server.do(stomptest.New("SUBSCRIBE", "id:s", "destination:/amq/queue/"+q))
	asker.do(stomptest.Send("/amq/queue/"+q, "question", "reply-to:/temp-queue/t"))
	d.must(server.Do(stomptest.Send(server.noteMessage().Headers["reply-to"], "answer")))
	asker.noteMessage()
	_, err := owner.ch.QueueDelete(q, false, false, false)
	d.must(err)
	d.note("STOMP queue", "deleted", server.answer())
}

func playSTOMPStream(d *dialogue) {
	to := "/amq/queue/" + d.client("guest").queue("s", amqp.Table{"x-queue-type": "stream"})
	c := d.stomp("guest")
	for _, body := range []string{"a", "b", "c"} {
		c.do(stomptest.Send(to, body, "persistent:true"))
	}
	offset := "x-stream-offset:" + oneOf(d, "first", "offset=1", "timestamp=1")
	if !c.do(stomptest.New("SUBSCRIBE", "id:s", "destination:"+to, "ack:client", offset, "prefetch-count:"+oneOf(d, "1", "1", "5", "0"))) {
		return
	}
	for body := ""; body != "c"; {
		m := c.message()
		body = m.Body
		d.note("MESSAGE", "stream", body+" "+m.Headers["x-stream-offset"])
		d.must(c.Do(stomptest.New("ACK", "id:"+m.Headers["ack"])))
	}
}
