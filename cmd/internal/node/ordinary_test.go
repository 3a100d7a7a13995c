package node

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/drain"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// ordinarySite is a node with all protocols, the user "ann", and the settings of its standby.
type ordinarySite struct {
	t                *testing.T
	n                *Node // the node that serves
	gauge            *gauge
	primary, standby config.Config
}

func startOrdinarySite(t *testing.T) *ordinarySite {
	s := &ordinarySite{t: t}
	s.primary, s.standby = pair(t)
	for _, c := range []*config.Config{&s.primary, &s.standby} {
		c.MQTT = "127.0.0.1:0"
		c.STOMP = "127.0.0.1:0"
	}
	s.n, s.gauge = startGauged(t, s.primary)
	ready(t, s.n)
	nodetest.NewUser(t, s.n, "ann", ".*", ".*", ".*")
	return s
}

func (s *ordinarySite) setAlarm(on bool) {
	s.gauge.now.Store(&well)
	if on {
		s.gauge.now.Store(&lowOnDisk)
	}
	eventually(s.t, "the alarm changes", func() bool { return on == (s.n.broker.Flow().All() != "") })
}

// fill declares a queue, and publishes the numbers below count to it.
func (s *ordinarySite) fill(queue string, count int) (bodies []string) {
	conn, ch := nodetest.ChannelAs(s.t, s.n, "ann")
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	wantSuccess(s.t, err)
	wantSuccess(s.t, ch.QueueBind(queue, queue, "amq.topic", false, nil))
	for i := range count {
		bodies = append(bodies, strconv.Itoa(i))
		wantSuccess(s.t, ch.Publish("amq.topic", queue, false, false, amqp.Publishing{Body: []byte(bodies[i]), DeliveryMode: 2}))
	}
	wantSuccess(s.t, conn.Close())
	return bodies
}

// empty returns the bodies of a queue's messages, without their padding.
func (s *ordinarySite) empty(queue string) (bodies []string) {
	conn, ch := nodetest.ChannelAs(s.t, s.n, "ann")
	defer conn.Close()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	wantSuccess(s.t, err)
	for {
		select {
		case d := <-deliveries:
			bodies = append(bodies, strings.TrimSpace(string(d.Body)))
		case <-time.After(100 * time.Millisecond):
			return bodies
		}
	}
}

// worker connects a client that moves jobs from the queue NAME-in to NAME-out.
func (s *ordinarySite) worker(name string) ordinaryClient {
	return ordinaryClients[name](s.t, s.n, clientPlan{from: name + "-in", to: name + "-out"})
}

// employ connects a worker, and gives it jobs.
func (s *ordinarySite) employ(name string, count int) (c ordinaryClient, jobs []string) {
	s.fill(name+"-in", 0)
	s.fill(name+"-out", 0)
	c = s.worker(name)
	return c, s.fill(name+"-in", count)
}

// finish lets a new worker do the remaining jobs, and returns the results.
func (s *ordinarySite) finish(name string) []string {
	c := s.worker(name)
	defer c.socket.Close()
	go c.work(0, 0)
	time.Sleep(time.Second)
	return s.empty(name + "-out")
}

// plannedOperations prepare an operation, and return the function that carries it out.
var plannedOperations = map[string]func(*ordinarySite) func(){
	"restart": func(s *ordinarySite) func() {
		return func() {
			stop(s.t, s.n)
			s.n = start(s.t, s.primary)
			ready(s.t, s.n)
		}
	},
	"eviction": func(s *ordinarySite) func() {
		return func() { s.n.drain.Evict(s.t.Context(), "node is drained") }
	},
	"move": func(s *ordinarySite) func() {
		v, _ := s.n.accounts.Vhost("/")
		return func() {
			nodetest.Call(s.t, s.n, "POST", "/api/vhosts/%2F/move", fmt.Sprintf(`{"to_group":%d}`, 3-v.Group), 204)
			eventually(s.t, "the vhost has moved", func() bool {
				now, _ := s.n.accounts.Vhost("/")
				return now.Group != v.Group && !now.Relocation.Halted
			})
		}
	},
	"switchover": func(s *ordinarySite) func() {
		standby := start(s.t, s.standby)
		ready(s.t, standby)
		follows(s.t, s.n, standby)
		return func() {
			_, err := standby.site.Switchover(s.t.Context(), api.Switchover{DrainSeconds: 5})
			wantSuccess(s.t, err)
			s.n = standby
		}
	},
}

func inEveryPlannedOperation(t *testing.T, test func(s *ordinarySite, operate func())) {
	for name, prepare := range plannedOperations {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				s := startOrdinarySite(t)
				test(s, prepare(s))
			})
		})
	}
}

func (s *ordinarySite) wantBodies(name string, got, want []string) {
	s.t.Helper()
	if len(want) == 0 || !slices.Equal(got, want) {
		s.t.Errorf("%s: got %v, want %v", name, got, want)
	}
}

// startPublishers starts a publisher in each protocol. The returned function checks that its queue has
// exactly the messages that caused no error.
func (s *ordinarySite) startPublishers(confirms bool) (check func()) {
	sent := map[string]chan []string{}
	for name, connect := range ordinaryClients {
		queue := fmt.Sprint(name, "-confirms-", confirms)
		s.fill(queue, 0)
		c := connect(s.t, s.n, clientPlan{to: queue, confirms: confirms, lag: 100 * time.Millisecond})
		result := make(chan []string, 1)
		sent[queue] = result
		go func() { result <- c.produce(confirms) }()
	}
	time.Sleep(200 * time.Millisecond)
	return func() {
		for queue, result := range sent {
			want := <-result
			s.wantBodies(queue, s.empty(queue), want)
		}
	}
}

func TestAPlannedOperationNeitherLosesNorRepeatsTheWorkOfOrdinaryClients(t *testing.T) {
	inEveryPlannedOperation(t, func(s *ordinarySite, operate func()) {
		defer s.startPublishers(false)()
		defer s.startPublishers(true)()
		jobs := map[string][]string{}
		for name := range ordinaryClients {
			var c ordinaryClient
			c, jobs[name] = s.employ(name, 25)
			go c.work(150*time.Millisecond, 0)
		}
		operate()
		for name := range ordinaryClients {
			s.wantBodies(name, s.finish(name), jobs[name])
		}
	})
}

func TestAPlannedOperationStoresThePublishesThatAnAlarmHasWithheld(t *testing.T) {
	for _, name := range []string{"restart", "switchover"} {
		simulate(t, func(t *testing.T) {
			s := startOrdinarySite(t)
			operate := plannedOperations[name](s)
			defer s.startPublishers(false)()
			defer s.startPublishers(true)()
			s.setAlarm(true)
			time.Sleep(time.Second)
			operate()
		})
	}
}

func TestARunningJobCanFinishDuringADrain(t *testing.T) {
	inEveryPlannedOperation(t, func(s *ordinarySite, operate func()) {
		jobs := s.fill("jobs", 2)
		_, ch := nodetest.ChannelAs(s.t, s.n, "ann")
		_, err := ch.QueueDeclare("replies", false, false, true, false, nil)
		wantSuccess(s.t, err)
		replies, err := ch.Consume("replies", "", true, false, false, false, nil)
		wantSuccess(s.t, err)
		wantSuccess(s.t, ch.Qos(1, 0, false))
		deliveries, err := ch.Consume("jobs", "", false, false, false, false, nil)
		wantSuccess(s.t, err)
		job := <-deliveries
		n := s.n
		go func() { // the job needs a confirm on a new connection, and a reply
			time.Sleep(3 * time.Second)
			_, other := nodetest.ChannelAs(s.t, n, "ann")
			wantSuccess(s.t, other.Confirm(false))
			confirm, err := other.PublishWithDeferredConfirm("", "replies", false, false, amqp.Publishing{Body: job.Body})
			if err == nil && confirm.Wait() && (<-replies).Body != nil {
				_ = job.Ack(false)
			}
		}()
		operate()
		if d, more := <-deliveries; more {
			s.t.Errorf("job %s was delivered during the drain", d.Body)
		}
		s.wantBodies("jobs", s.empty("jobs"), jobs[1:])
	})
}

func TestADrainThatRunsOutOfTimeBlamesNoMessageAndKeepsDurableQueues(t *testing.T) {
	inEveryPlannedOperation(t, func(s *ordinarySite, operate func()) {
		_, ch := nodetest.ChannelAs(s.t, s.n, "ann")
		queues := map[string]amqp.Table{"auto-delete": nil, "limited": {"x-queue-type": "quorum", "x-delivery-limit": 0}}
		for name, arguments := range queues {
			_, err := ch.QueueDeclare(name, true, arguments == nil, false, false, arguments)
			wantSuccess(s.t, err)
			wantSuccess(s.t, ch.Publish("", name, false, false, amqp.Publishing{Body: []byte("job")}))
			deliveries, err := ch.Consume(name, "", false, false, false, false, nil)
			wantSuccess(s.t, err)
			<-deliveries
		}
		s.fill("stomp-in", 1)
		s.worker("stomp") // never reads, and so never answers the close
		operate()
		for name := range queues {
			s.wantBodies(name, s.empty(name), []string{"job"})
		}
	})
}

func TestAWorkerEmptiesItsQueueDuringAnAlarm(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startOrdinarySite(t)
		for name := range ordinaryClients {
			c, jobs := s.employ(name, 30)
			s.setAlarm(true)
			go c.work(10*time.Millisecond, 0)
			time.Sleep(time.Second)
			wantSuccess(t, c.socket.Close())
			s.wantBodies(name, s.empty(name+"-out"), jobs)
			s.setAlarm(false)
			if left := s.finish(name); len(left) > 0 {
				t.Errorf("%s: the jobs %v were not acknowledged", name, left)
			}
		}
	})
}

func TestAWorkerThatIsKilledBeyondTheAdmittedBytesLosesNoJob(t *testing.T) {
	const resultBytes, admitted = 64 << 10, 128
	simulate(t, func(t *testing.T) {
		s := startOrdinarySite(t)
		for name := range ordinaryClients {
			c, jobs := s.employ(name, admitted+3*ordinaryPrefetch)
			s.setAlarm(true)
			go c.work(10*time.Millisecond, resultBytes)
			time.Sleep(3 * time.Second)
			wantSuccess(t, c.socket.Close())
			results := s.empty(name + "-out")
			if n := len(results); n != admitted && n != admitted+1 { // AMQP 1.0 counts a message after its arrival
				t.Errorf("%s: %d results were admitted during the alarm, want %d", name, n, admitted)
			}
			s.setAlarm(false)
			s.wantBodies(name, slices.Compact(append(results, s.finish(name)...)), jobs)
		}
	})
}

func TestAStoppingNodeAsksALoadBalancerToKeepItsConnections(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startOrdinarySite(t)
		s.employ("one-channel", 1)
		time.AfterFunc(time.Second, func() {
			for query, want := range map[string]int{"": 503, "?slow=200": 503, "?slow=404": 404} {
				if got, body := nodetest.Ask(t, s.n, "/health/active"+query); got != want {
					t.Errorf("%q: %d %s, want %d", query, got, body, want)
				}
			}
		})
		began := time.Now()
		stop(t, s.n)
		if took := time.Since(began).Round(time.Second); took != s.primary.Drain()/2 {
			t.Errorf("the stop has waited %v for a job, want half of drain-seconds", took)
		}
	})
}

func TestANodeEndsTheDrainOfACoordinatorThatHasFailed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		s := startOrdinarySite(t)
		_, jobs := s.employ("one-channel", 2)
		wantSuccess(t, s.n.drain.Run(t.Context(), drain.Operation{ID: "abandoned", Vhost: "/"}, time.Now()))
		if s.n.drain.Refusal("/") == nil || s.n.drain.Refusal("other") != nil {
			t.Error("the node must refuse the clients of the drained vhost, and no others")
		}
		eventually(t, "the node admits clients", func() bool { return s.n.drain.Refusal("/") == nil })
		s.wantBodies("the closed worker's jobs", s.finish("one-channel"), jobs)
	})
}
