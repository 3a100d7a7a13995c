package simulation

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/host/alarm"
)

const (
	// A node scales its files to its disk, so a disk of limitedBytes is a model of one with 4 GiB.
	limitedBytes = 32 << 20
	burstBytes   = limitedBytes / 256    // published before waiting for the confirms
	burstTime    = 40 * time.Millisecond // in the model, 400 MiB a second
	backlogVhost = "backlog"
	backlogDelay = 150 * time.Second
	backlogTTL   = 4 * time.Minute // only in the cases with an expiry
)

// backlogKind is a kind of message and queue with which a disk is filled.
type backlogKind struct {
	name      string
	bytes     int // of a body
	arguments amqp.Table
	copies    int  // further queues that get every message
	stream    bool // a stream gets every message too
	delayed   bool // the messages wait in an exchange for backlogDelay
	passing   int  // messages that are dropped at once, for each one that waits
	edit      func(m *amqp.Publishing, number int)
}

var backlogKinds = []backlogKind{
	{name: "plain", bytes: 16 << 10},
	{name: "fanout", bytes: 16 << 10, copies: 3, passing: 2},
	{name: "small", bytes: 300},
	{name: "large", bytes: 300 << 10},
	{name: "quorum", bytes: 8 << 10, arguments: amqp.Table{"x-queue-type": "quorum", "x-dead-letter-exchange": "amq.direct"}},
	{name: "priority", bytes: 8 << 10, arguments: amqp.Table{"x-max-priority": 5},
		edit: func(m *amqp.Publishing, _ int) { m.Priority = 3 }},
	{name: "ttl", bytes: 8 << 10, edit: func(m *amqp.Publishing, number int) { m.Expiration = strconv.Itoa(1e8 + number) }},
	{name: "groups", bytes: 8 << 10, arguments: amqp.Table{"x-message-group-key": "header:account", "x-message-group-in-flight": 50},
		edit: func(m *amqp.Publishing, _ int) { m.Headers = amqp.Table{"account": "one"} }},
	{name: "stream", bytes: 16 << 10, stream: true},
	{name: "delayed", bytes: 8 << 10, delayed: true,
		edit: func(m *amqp.Publishing, _ int) { m.Headers = amqp.Table{"x-delay": backlogDelay.Milliseconds()} }},
}

// span is the numbers of consecutive messages, from <= number < to.
type span struct{ from, to int }

func (s span) count() int { return s.to - s.from }

// backlog is the messages that fill a site's disks, and a model of where they should be.
type backlog struct {
	*World
	kind     backlogKind
	site     *Site
	exchange string // of the publishes
	queues   []string
	waiting  span         // in each of the queues
	dead     span         // the dead letters of the first queue
	filled   time.Time    // when the last message enters its queue
	backups  *backupStore // nil until backups are on

	excusedRefusals map[*Node]int // the writes that were allowed to find the disk full
}

// client connects to the first node. The caller hangs up.
func (b *backlog) client() scriptedClient {
	b.Await("the vhost admits clients", func() error {
		conn, err := b.site.Nodes[0].dialAMQP(backlogVhost, nil)
		if err == nil {
			hangUp(conn)
		}
		return err
	})
	return b.site.Nodes[0].openClient(backlogVhost)
}

// declareBacklog creates the vhost and the queues of a backlog.
func declareBacklog(s *Site, kind backlogKind, expires bool) *backlog {
	b := &backlog{World: s.world, kind: kind, site: s, exchange: "amq.fanout", excusedRefusals: map[*Node]int{}}
	s.createVhost(backlogVhost, "")
	c := b.client()
	defer hangUp(c.conn)
	declare := func(name string, arguments amqp.Table, exchange string) {
		_, err := c.QueueDeclare(name, true, false, false, false, arguments)
		b.Must("declare "+name, errors.Join(err, c.QueueBind(name, name, exchange, false, nil)))
	}
	if kind.delayed {
		b.exchange = "later"
		b.Must("declare the exchange",
			c.ExchangeDeclare(b.exchange, "x-delayed-message", true, false, false, false, amqp.Table{"x-delayed-type": "fanout"}))
	}
	arguments := amqp.Table{}
	if expires {
		arguments["x-message-ttl"] = backlogTTL.Milliseconds()
	}
	maps.Copy(arguments, kind.arguments)
	for i := range 1 + kind.copies {
		b.queues = append(b.queues, fmt.Sprint("waiting", i))
		declare(b.queues[i], arguments, b.exchange)
	}
	if kind.stream {
		declare("stream", amqp.Table{"x-queue-type": "stream"}, b.exchange)
	}
	declare("dead", nil, "amq.direct")
	declare("passing", amqp.Table{"x-max-length": 1}, "amq.direct")
	return b
}

// backlogBody returns the incompressible body of a message.
func backlogBody(number, size int) []byte {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], uint64(number))
	body := make([]byte, size)
	_, _ = rand.NewChaCha8(seed).Read(body) // it never fails
	return body
}

func (b *backlog) awaitConfirms(pending []*amqp.DeferredConfirmation) {
	for _, p := range pending {
		nextFrom(b.World, "a confirm", p.Done())
		if !p.Acked() {
			b.Must("publish", errUnconfirmed)
		}
	}
	time.Sleep(burstTime)
	if b.backups != nil { // the disk must hold the traffic of the seconds between two writes of a backup
		time.Sleep(time.Second)
	}
}

// add publishes about a number of bytes to the backlog.
func (b *backlog) add(c scriptedClient, bytes int) {
	var pending []*amqp.DeferredConfirmation
	for ; bytes > 0; bytes -= b.kind.bytes * (1 + b.kind.passing) {
		m := amqp.Publishing{MessageId: strconv.Itoa(b.waiting.to), Body: backlogBody(b.waiting.to, b.kind.bytes)}
		if b.kind.edit != nil {
			b.kind.edit(&m, b.waiting.to)
		}
		p, err := c.PublishWithDeferredConfirm(b.exchange, fmt.Sprint("key", b.waiting.to%100), false, false, m)
		b.Must("publish", err)
		pending = append(pending, p)
		b.waiting.to++
		for range b.kind.passing {
			pending = append(pending, c.send("passing", string(m.Body)))
		}
	}
	select {
	case <-pending[len(pending)-1].Done():
	case <-time.After(4 * noticeTime): // a lasting alarm has begun within the burst
		defer b.setAlarm(b.alarmBytes())
		b.setAlarm(1)
	}
	b.awaitConfirms(pending)
	time.Sleep(burstTime * time.Duration(b.kind.bytes/burstBytes))
}

// alarmBytes returns the configured free space below which a node blocks publishers.
func (b *backlog) alarmBytes() uint64 {
	return b.site.Nodes[0].Config.Alarms().DiskBytes(alarm.Reading{DiskTotal: limitedBytes})
}

func (b *backlog) setAlarm(bytes uint64) {
	for _, n := range b.site.Nodes {
		n.mustSubmit(http.MethodPut, "/api/node/alarm-limits", fmt.Sprintf(`{"disk_free_min":{"bytes":%d}}`, bytes))
	}
}

// fill publishes until an alarm lasts, or the bodies take a percentage of the disk. It never
// publishes during an alarm, because such a message would arrive at an unknown time.
func (b *backlog) fill(percent int) {
	c := b.client()
	defer hangUp(c.conn)
	isLow := func(n *Node) bool { return n.diskUsage().AvailBytes < b.alarmBytes()+limitedBytes/30 }
	for alarms := 0; alarms < 15 && b.percent() < percent; {
		if slices.ContainsFunc(b.site.Nodes, isLow) {
			time.Sleep(600 * time.Millisecond) // the nodes evaluate their alarms
			if slices.ContainsFunc(b.site.Nodes, (*Node).reportsAlarm) {
				alarms++
				continue
			}
		}
		alarms = 0
		b.add(c, burstBytes)
	}
	b.filled = time.Now()
	if b.kind.delayed {
		b.filled = b.filled.Add(backlogDelay)
	}
	b.Eventf("%d messages wait, whose bodies take %d %% of the disk", b.waiting.count(), b.percent())
}

// reportsAlarm is current only about the node itself, because the other nodes' reports can be a second old.
func (n *Node) reportsAlarm() bool { return n.shows("/api/health/checks/alarms", true) != nil }

// awaitDelays waits until every message has entered its queue.
func (b *backlog) awaitDelays() { time.Sleep(time.Until(b.filled.Add(time.Second))) }

// percent returns the share of a disk that the waiting bodies take.
func (b *backlog) percent() int {
	messages := b.waiting.count()
	if b.kind.stream {
		messages += b.waiting.to
	}
	return messages * b.kind.bytes * 100 / limitedBytes
}

// pass publishes messages that do not wait.
func (b *backlog) pass(bytes int) {
	c := b.client()
	defer hangUp(c.conn)
	body := string(backlogBody(0, burstBytes/2))
	for range bytes / burstBytes {
		b.awaitConfirms([]*amqp.DeferredConfirmation{c.send("passing", body), c.send("passing", body)})
	}
	b.Eventf("%d MiB have passed", bytes>>20)
}

// consume takes messages from a queue, and checks their content and order.
func (b *backlog) consume(queue string, want span, arguments amqp.Table) {
	c := b.client()
	defer hangUp(c.conn)
	deliveries, err := c.Consume(queue, "", false, false, false, false, arguments)
	b.Must("consume "+queue, err)
	for number := want.from; number < want.to; number++ {
		d := nextFrom(b.World, "a delivery", deliveries)
		if d.MessageId != strconv.Itoa(number) || !bytes.Equal(d.Body, backlogBody(number, b.kind.bytes)) {
			b.Must("consume "+queue, fmt.Errorf("got %d bytes of message %q, want message %d", len(d.Body), d.MessageId, number))
		}
		if number%25 == 0 || number == want.to-1 {
			b.Must("acknowledge", d.Ack(true))
		}
	}
	b.Must("close the channel", c.Close())
}

// drain consumes the oldest messages of every queue.
func (b *backlog) drain(count int) {
	for _, queue := range b.queues {
		b.consume(queue, span{b.waiting.from, b.waiting.from + count}, nil)
	}
	b.waiting.from += count
}

func queuePath(queue string) string { return "/api/queues/" + backlogVhost + "/" + queue }

// awaitCounts waits until the queues have as many messages as the model.
func (b *backlog) awaitCounts() {
	for _, queue := range b.queues {
		b.site.Nodes[0].awaitText(queuePath(queue), fmt.Sprintf(`"messages":%d,`, b.waiting.count()))
	}
	b.site.Nodes[0].awaitText(queuePath("dead"), fmt.Sprintf(`"messages":%d,`, b.dead.count()))
}
