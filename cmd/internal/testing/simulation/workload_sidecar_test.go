package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
)

const directReplies = "amq.rabbitmq.reply-to"

// SidecarChain is the workload of a publisher, a worker that publishes and then acknowledges, and a consumer.
func SidecarChain(w *World) Clients {
	a := newSidecarApplication(w, "chain")
	a.addQueue("jobs", amqp.Table{"x-single-active-consumer": true, "x-queue-type": Pick(a.random, []string{"classic", "quorum"})})
	a.addQueue("results", nil)
	transacted := a.random.IntN(3) == 0
	a.startReceiver("worker", Pick(a.random, []int{1, 3, 20}), func(p *program) error {
		commit := func() error { return nil }
		if transacted {
			commit = p.TxCommit
			if err := p.Tx(); err != nil {
				return err
			}
		}
		return p.consume("jobs", nil, func(d amqp.Delivery) error {
			return errors.Join(p.Publish("", "results", false, false, amqp.Publishing{Body: d.Body}), d.Ack(false), commit())
		})
	})
	if a.random.IntN(4) == 0 {
		a.startReceiver("polling consumer", 0, func(p *program) error { return p.poll("results") })
	} else {
		a.startReceiver("auto-ack consumer", 0, func(p *program) error { return p.consume("results", nil, nil) })
	}
	a.startAnyPublisher()
	return a
}

// SidecarFullQueue is the workload of a publisher whose queue rejects or drops many of its messages.
func SidecarFullQueue(w *World) Clients {
	a := newSidecarApplication(w, "full")
	const length = 2
	overflow := Pick(a.random, []string{"reject-publish", "reject-publish", "drop-head"})
	a.addQueue("jobs", amqp.Table{"x-single-active-consumer": true, "x-max-length": length, "x-overflow": overflow})
	if a.rejects = overflow == "reject-publish"; !a.rejects {
		a.keeps = length
	}
	a.startReceiver("consumer", 1, func(p *program) error { return p.consume("jobs", nil, acknowledgeOne) })
	a.startPublisher(&program{name: "publisher with confirms", run: (*program).publishWithConfirms})
	return a
}

// SidecarStream is the workload of a stream's publisher and consumer.
func SidecarStream(w *World) Clients {
	a := newSidecarApplication(w, "streamed")
	a.setup.declare("jobs", amqp.Table{"x-queue-type": "stream"})
	a.startReceiver("stream consumer", Pick(a.random, []int{2, 20}), func(p *program) error {
		return p.consume("jobs", amqp.Table{"x-stream-offset": "first"}, acknowledgeOne)
	})
	a.startAnyPublisher()
	return a
}

// SidecarCalls is the workload of a server, and a caller with direct reply-to or an exclusive queue.
func SidecarCalls(w *World) Clients {
	a := newSidecarApplication(w, "calls")
	a.addQueue("jobs", amqp.Table{"x-single-active-consumer": true})
	a.startReceiver("server", 3, func(p *program) error {
		return p.consume("jobs", nil, func(d amqp.Delivery) error {
			return errors.Join(p.Publish("", d.ReplyTo, false, false, amqp.Publishing{Body: d.Body}), d.Ack(false))
		})
	})
	a.addReceiver("caller")
	a.startPublisher(&program{name: "caller", run: (*program).call})
	return a
}

func (a *sidecarApplication) startAnyPublisher() {
	if a.large = a.random.IntN(6) == 0; a.large {
		transacted := a.random.IntN(2) == 0
		run := func(p *program) error { return p.publishInTurns(transacted) }
		a.startPublisher(&program{name: "publisher of large messages", run: run, seesOnlyConfirms: !transacted})
		return
	}
	a.startPublisher(Pick(a.random, []*program{
		{name: "publisher without confirms", run: (*program).publishWithoutConfirms, seesOnlyConfirms: true},
		{name: "publisher with confirms", run: (*program).publishWithConfirms, seesOnlyConfirms: true},
		{name: "publisher that declares", run: (*program).publishWithConfirms, declares: true},
		{name: "publisher with transactions", run: (*program).publishInTransactions},
		{name: "publisher that connects for each burst", run: (*program).publishAndClose, connectsOften: true},
	}))
}

func acknowledgeOne(d amqp.Delivery) error { return d.Ack(false) }

// consume handles one delivery after the other. Without a handler, it uses auto-ack.
func (p *program) consume(queue string, arguments amqp.Table, handle func(amqp.Delivery) error) error {
	deliveries, err := p.Consume(queue, "", handle == nil, false, false, false, arguments)
	for err == nil {
		select {
		case <-p.ctx.Done():
			return nil
		case d, open := <-deliveries:
			if !open {
				return errDisconnected
			}
			p.ledger.receive(p.name, d)
			if handle != nil {
				p.pause(200 * time.Millisecond)
				err = handle(d)
			}
		}
	}
	return err
}

func (p *program) poll(queue string) error {
	for {
		d, found, err := p.Get(queue, true)
		if found {
			p.ledger.receive(p.name, d)
		} else if err != nil || !p.pause(time.Second) {
			return err
		}
	}
}

// sendBurst publishes a few new messages. Its confirms are nil unless the channel is in confirm mode.
func (p *program) sendBurst(replyTo string) (numbers []int, confirms []*amqp.DeferredConfirmation, err error) {
	exchange := ""
	if p.declares {
		exchange = fmt.Sprint("burst ", p.random.Uint64())
		err := errors.Join(p.ExchangeDeclare(exchange, "fanout", true, false, false, false, nil),
			p.QueueBind("jobs", "", exchange, false, nil))
		if err != nil {
			return nil, nil, err
		}
	}
	for range 1 + p.random.IntN(5) {
		number := p.ledger.add()
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, ReplyTo: replyTo, Body: p.ledger.body(number)}
		confirm, err := p.PublishWithDeferredConfirm(exchange, "jobs", false, false, m)
		if err != nil {
			return numbers, confirms, err
		}
		numbers = append(numbers, number)
		confirms = append(confirms, confirm)
	}
	return numbers, confirms, nil
}

// awaitTurn waits until the next burst is due, and reports false if the program has to end.
func (p *program) awaitTurn() bool {
	for p.pause(2 * time.Second) {
		if p.IsClosed() || len(p.ledger.missing()) < jobBacklogMax {
			return true
		}
	}
	return false
}

func (p *program) publishWithoutConfirms() error {
	for p.awaitTurn() {
		numbers, _, err := p.sendBurst("")
		p.ledger.decide(mustArrive, numbers...)
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *program) publishAndClose() error {
	numbers, _, err := p.sendBurst("")
	p.ledger.decide(mustArrive, numbers...)
	return err
}

func (p *program) publishWithConfirms() error {
	if err := p.Confirm(false); err != nil {
		return err
	}
	for p.awaitTurn() {
		numbers, confirms, err := p.sendBurst("")
		for i, confirm := range confirms {
			if confirm.Wait() {
				p.ledger.decide(mustArrive, numbers[i])
			} else if !p.IsClosed() {
				p.ledger.decide(wasNacked, numbers[i])
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *program) publishInTransactions() error {
	if err := p.Tx(); err != nil {
		return err
	}
	for p.awaitTurn() {
		numbers, _, err := p.sendBurst("")
		p.pause(time.Second)
		end, outcome := p.TxCommit, mustArrive
		if p.random.IntN(4) == 0 {
			end, outcome = p.TxRollback, wasRolledBack
		}
		ended := end()
		if err := cmp.Or(err, ended); err != nil {
			return err
		}
		p.ledger.decide(outcome, numbers...)
	}
	return nil
}

// publishInTurns sends bursts with one message on each of several channels.
func (p *program) publishInTurns(transacted bool) error {
	var commits []func() error // by channel, from number 2 on
	for range 4 {
		ch, err := p.conn.Channel()
		commit := func() error { return nil }
		if err == nil && transacted {
			commit, err = ch.TxCommit, ch.Tx()
		}
		if err != nil {
			return err
		}
		commits = append(commits, commit)
	}
	for p.awaitTurn() {
		if err := p.alternate(commits); err != nil {
			return err
		}
	}
	return nil
}

// alternate writes the frames of a burst in random turns, and pauses between some. The messages end in their order.
func (p *program) alternate(commits []func() error) error {
	numbers := make([]int, len(commits))
	frames := make([][][]byte, len(commits))
	for i := range commits {
		numbers[i] = p.ledger.add()
		frames[i] = publishFrames(uint16(2+i), p.ledger.body(numbers[i]))
	}
	for done := 0; done < len(commits); {
		i := done + p.random.IntN(len(commits)-done)
		if len(frames[i]) == 1 && i > done {
			continue
		}
		if len(frames[i]) == 1 {
			p.ledger.noteEnd(numbers[i])
		}
		if _, err := p.socket.Write(frames[i][0]); err != nil || p.IsClosed() {
			return cmp.Or(err, errDisconnected)
		}
		if frames[i] = frames[i][1:]; len(frames[i]) == 0 {
			if err := commits[i](); err != nil {
				return err
			}
			p.ledger.decide(mustArrive, numbers[i])
			done++
		} else if p.random.IntN(16) == 0 {
			p.pause(time.Second)
		}
	}
	return nil
}

// publishFrames returns the frames of a persistent job.
func publishFrames(channel uint16, body []byte) [][]byte {
	const class, persistent = 60, "\x10\x00\x02"
	frames := [][]byte{
		wire.AppendMethod(nil, channel, &wire.BasicPublish{RoutingKey: []byte("jobs")}),
		wire.AppendHeader(nil, channel, class, uint64(len(body)), []byte(persistent)),
	}
	for part := range slices.Chunk(body, smallFrameBytes-wire.FrameOverhead) {
		frames = append(frames, wire.AppendBody(nil, channel, part))
	}
	return frames
}

// call sends bursts of requests, and waits for their replies without a timeout.
func (p *program) call() (err error) {
	queue := amqp.Queue{Name: directReplies}
	if p.random.IntN(3) == 0 {
		if queue, err = p.QueueDeclare("", false, true, true, false, nil); err != nil {
			return err
		}
	}
	replies, err := p.Consume(queue.Name, "", true, false, false, false, nil)
	if err != nil {
		return err
	}
	for p.awaitTurn() {
		numbers, _, err := p.sendBurst(queue.Name)
		if err != nil {
			return err
		}
		for last := -1; last != numbers[len(numbers)-1]; {
			d, open := <-replies
			if !open {
				return errDisconnected
			}
			last = p.ledger.receive(p.name, d)
		}
		p.ledger.decide(mustArrive, numbers...)
	}
	return nil
}

func TestApplicationsBehindSidecarsGetEachMessageOnce(t *testing.T) {
	const seeds = 3
	var runs, withResumes, withPromotions, withCloses int
	Search(t, seeds, func(w *World) {
		chooseConditions(w)
		sidecarTheme().Run(w)
		resumes, closes := 0, 0
		for _, clients := range w.workloads {
			a := clients.(*sidecarApplication)
			resumes += a.resumes()
			closes += len(a.closes)
		}
		runs++
		withResumes += min(resumes, 1)
		withPromotions += min(len(w.losses), 1)
		withCloses += min(closes, 1)
	})
	t.Logf("of %d runs, %d had resumes, %d an asynchronous promotion, and %d closes", runs, withResumes, withPromotions, withCloses)
	if runs >= seeds && withResumes == 0 {
		t.Error("no fault has interrupted a connection")
	}
}

func TestACloseDuringAnAlarmSurvivesTheLossOfItsReply(t *testing.T) {
	Run(t, 1, func(w *World) {
		Cluster(1)(w)
		a := newSidecarApplication(w, "closing")
		a.addQueue("jobs", nil)
		a.startReceiver("consumer", 0, func(p *program) error { return p.consume("jobs", nil, nil) })
		n := w.Nodes()[0]
		n.shortage.Store(&shortage{resource: "memory", until: w.elapsed() + time.Hour})
		time.Sleep(2 * time.Second)
		a.startPublisher(&program{name: "publisher", run: (*program).publishAndClose})
		time.Sleep(time.Second)
		heal := w.Network.Cut(n.Name, "clients")
		n.shortage.Store(nil)
		time.Sleep(2 * time.Second)
		w.Network.Reset(n.Name, "clients")
		heal()
		a.Finish()
	})
}
