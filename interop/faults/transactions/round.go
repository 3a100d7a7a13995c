package transactions

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/rawlink"
)

const (
	filled    = 12 // messages of each queue that is consumed from
	delivered = 9  // messages delivered from each of those queues
)

// round is one transaction, and the death of a node.
type round struct {
	cluster *harness.Cluster
	seed    uint64
	rng     *rand.Rand
	from    []string // queues that are consumed from
	to      []string // queues that are published to
	leader  int
	home    int // node that the client is connected to
	victim  int
	gaveUp  bool   // the client asks for a rollback
	keeps   uint32 // seconds by which the links outlive their connection, in sessions of their own

	usual    time.Duration       // the duration of a commit without a fault
	before   map[string][]string // the queues' contents if the transaction has no effect
	after    map[string][]string // the queues' contents if it takes full effect
	heard    string              // the answer: "", "done" or "refused"
	happened bool
}

func newRound(c *harness.Cluster, seed uint64) *round {
	r := &round{cluster: c, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), before: map[string][]string{}, after: map[string][]string{}}
	for i := range 3 {
		r.from = append(r.from, fmt.Sprintf("from-%d-%d", i, seed))
		r.to = append(r.to, fmt.Sprintf("to-%d-%d", i, seed))
	}
	r.gaveUp = r.rng.IntN(8) == 0
	r.keeps = uint32(r.rng.IntN(2))
	return r
}

// run does the round on a healthy cluster, and leaves it healthy.
func (r *round) run(ctx context.Context) error {
	if err := r.cluster.WaitReady(harness.Timeout); err != nil {
		return err
	}
	if err := r.choose(ctx); err != nil {
		return err
	}
	if err := r.fill(); err != nil {
		return fmt.Errorf("filling the queues: %w", err)
	}
	conn, err := rawlink.Dial(r.cluster.Node(r.home).URL())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	timeout := time.AfterFunc(harness.Timeout, func() { _ = conn.Close() })
	defer timeout.Stop()
	if err := r.transact(conn); err != nil {
		return err
	}
	_ = conn.Close()
	victim := r.cluster.Node(r.victim)
	victim.Kill9() // the victim may still run if the round ended with an error
	late := r.rng.IntN(3) == 0
	if !late {
		if err := victim.Start(); err != nil {
			return err
		}
	}
	err = r.evaluate()
	if late {
		err = errors.Join(err, victim.Start())
	}
	return errors.Join(err, r.cluster.WaitReady(harness.Timeout), r.cluster.Fingerprints(harness.Timeout))
}

// choose finds the leader, and picks the client's node and the node to kill.
func (r *round) choose(ctx context.Context) error {
	group, err := r.cluster.BusiestGroup(ctx)
	if err != nil {
		return err
	}
	if r.leader, _, err = r.cluster.WaitLeader(group, harness.Timeout); err != nil {
		return err
	}
	r.home = 1 + r.rng.IntN(len(r.cluster.Members()))
	r.victim = r.home
	if r.rng.IntN(2) == 0 {
		r.victim = r.leader
	}
	return nil
}

// onChannel works on a channel of AMQP 0-9-1 of a node that lives.
func (r *round) onChannel(work func(*amqp.Channel) error) error {
	id := r.victim%len(r.cluster.Members()) + 1
	conn, err := amqp.DialConfig(r.cluster.Node(id).URL(), amqp.Config{
		Heartbeat: 10 * time.Second,
		Dial:      amqp.DefaultDial(harness.Timeout),
	})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	return work(ch)
}

func (r *round) fill() error {
	return r.onChannel(func(ch *amqp.Channel) error {
		if err := ch.Confirm(false); err != nil {
			return err
		}
		for _, queue := range slices.Concat(r.from, r.to) {
			if _, err := ch.QueueDeclare(queue, true, false, false, false, nil); err != nil {
				return err
			}
		}
		for _, queue := range r.from {
			for i := range filled {
				confirm, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Body: fmt.Appendf(nil, "%02d", i)})
				if err != nil {
					return err
				}
				if !confirm.Wait() {
					return errors.New("a publish is refused")
				}
				r.before[queue] = append(r.before[queue], fmt.Sprintf("%02d", i))
			}
		}
		return nil
	})
}

// transact runs one transaction without a fault, and one during which a node is killed.
func (r *round) transact(conn *rawlink.Conn) error {
	w, err := conn.Worker()
	if err != nil {
		return err
	}
	for _, queue := range r.to {
		if err := w.SendsTo(queue); err != nil {
			return err
		}
	}
	var came []rawlink.Received
	for _, queue := range r.from {
		if err := w.ReceivesFrom(queue, delivered, r.keeps); err != nil {
			return err
		}
		for range delivered {
			d, err := w.Next()
			if err != nil {
				return err
			}
			came = append(came, d)
		}
	}
	left, err := r.work(w, "first", came)
	if err != nil {
		return err
	}
	began := time.Now()
	request, err := w.End(false)
	if err != nil {
		return err
	}
	if done, err := w.Ended(request); err != nil || !done {
		return fmt.Errorf("a transaction in peace is done: %v, %w", done, err)
	}
	r.usual = time.Since(began)
	r.before = clone(r.after)
	if _, err := r.work(w, "second", left); err != nil {
		return err
	}
	return r.die(w)
}

func clone(m map[string][]string) map[string][]string {
	c := map[string][]string{}
	for k, v := range m {
		c[k] = slices.Clone(v)
	}
	return c
}

// work accepts some deliveries and sends as many messages, within a transaction. It returns the
// remaining deliveries.
func (r *round) work(w *rawlink.Worker, name string, came []rawlink.Received) (left []rawlink.Received, err error) {
	r.after = clone(r.before)
	if err := w.Begin(); err != nil {
		return nil, err
	}
	for i, d := range came {
		if i > 0 && r.rng.IntN(2) == 0 {
			left = append(left, d)
			continue
		}
		w.Accept(d)
		r.after[d.Queue] = slices.DeleteFunc(r.after[d.Queue], func(body string) bool { return body == d.Body })
		to := r.to[r.rng.IntN(len(r.to))]
		body := name + " " + d.Queue + " " + d.Body
		if err := w.Send(to, body); err != nil {
			return nil, err
		}
		r.after[to] = append(r.after[to], body)
	}
	return left, nil
}

// die discharges the transaction and kills a node at about the same time. A client whose node
// survives must get a reply.
func (r *round) die(w *rawlink.Worker) error {
	killed := make(chan struct{})
	kill := func() {
		defer close(killed)
		r.cluster.Node(r.victim).Kill9()
	}
	switch moment := r.rng.IntN(6); moment {
	case 0: // kill before the discharge
		go kill()
		time.Sleep(time.Duration(r.rng.Int64N(int64(time.Millisecond))))
	case 1: // kill after the reply
		defer func() { kill() }()
	default: // kill during the discharge
		at := time.Duration(r.rng.Int64N(int64(r.usual)))
		time.AfterFunc(at, kill)
		defer func() { <-killed }()
	}
	request, err := w.End(r.gaveUp)
	done := false
	if err == nil {
		done, err = w.Ended(request)
	}
	switch {
	case err != nil && r.victim != r.home:
		return fmt.Errorf("the client's node lives, and yet: %w", err)
	case err != nil:
	case done:
		r.heard = "done"
	case r.victim != r.home:
		return errors.New("the death of a leader is no reason to refuse a transaction")
	default:
		r.heard = "refused"
	}
	return nil
}

// evaluate waits until no delivery is unsettled, empties the queues and checks their contents.
func (r *round) evaluate() error {
	all := slices.Concat(r.from, r.to)
	survivor := r.cluster.Node(r.victim%len(r.cluster.Members()) + 1)
	err := harness.Await(harness.Timeout, func(ctx context.Context) error {
		queues, err := survivor.Queues(ctx)
		for _, q := range queues {
			if slices.Contains(all, q.Name) && q.Unacked > 0 {
				return fmt.Errorf("%s: %d deliveries have not come back", q.Name, q.Unacked)
			}
		}
		return err
	})
	if err != nil {
		return err
	}
	found := map[string][]string{}
	err = r.onChannel(func(ch *amqp.Channel) error {
		for _, queue := range all {
			for {
				d, more, err := ch.Get(queue, true)
				if err != nil {
					return err
				}
				if !more {
					break
				}
				if again := strings.HasPrefix(queue, "from") && string(d.Body) < fmt.Sprintf("%02d", delivered); again != d.Redelivered {
					return fmt.Errorf("%s: message %s says redelivered: %v", queue, d.Body, d.Redelivered)
				}
				found[queue] = append(found[queue], string(d.Body))
			}
			if _, err := ch.QueueDelete(queue, false, false, false); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return r.compare(found)
}

func (r *round) compare(found map[string][]string) error {
	nothing := differ(found, r.before)
	everything := differ(found, r.after)
	switch {
	case r.gaveUp && nothing != "":
		return fmt.Errorf("something is left of a transaction that its client gave up: %s", nothing)
	case r.gaveUp:
		return nil
	case everything == "":
		r.happened = true
		if r.heard == "refused" {
			return errors.New("the client heard that the transaction came to nothing, and all of it is there")
		}
		return nil
	case r.heard == "done":
		return fmt.Errorf("the client heard that all was done: %s", everything)
	case nothing != "":
		return fmt.Errorf("neither all nor nothing: %s; %s", everything, nothing)
	}
	return nil
}

// differ describes the queues whose contents are not as expected. It returns "" if there are none.
func differ(found, want map[string][]string) string {
	var wrong []string
	for _, m := range []map[string][]string{found, want} {
		for queue := range m {
			if !slices.Equal(found[queue], want[queue]) {
				wrong = append(wrong, fmt.Sprintf("%s has %q, not %q", queue, found[queue], want[queue]))
			}
		}
	}
	slices.Sort(wrong)
	return strings.Join(slices.Compact(wrong), ", ")
}

func (r *round) String() string {
	end := map[bool]string{true: "all of it", false: "nothing of it"}[r.happened]
	if r.gaveUp {
		end = "given up"
	}
	return fmt.Sprintf("seed %d: client at node %d, its links kept %d s, leader %d, node %d killed, a commit took %v; the client heard %q, there is %s",
		r.seed, r.home, r.keeps, r.leader, r.victim, r.usual.Round(10*time.Microsecond), r.heard, end)
}
