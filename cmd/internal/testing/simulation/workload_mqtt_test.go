package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/eclipse/paho.golang/packets"
	"github.com/eclipse/paho.golang/paho"
	"github.com/eclipse/paho.golang/paho/session/state"

	"github.com/understudy-mq/understudy/cmd/internal/api"
)

// retainedTopics is the number of topics over which the QoS 2 messages rotate.
const retainedTopics = 3

// devices are Eclipse Paho clients with persistent sessions, which reconnect to any node.
type devices struct {
	world                     *World
	vhost                     api.Vhost
	stopPublisher, stopMortal func()

	mu        sync.Mutex
	published [3]uint64 // by QoS
	received  [3]uint64
	wills     map[string]int // how often each has arrived
	owedWills []string       // of the connections that were accepted
}

// MQTT is the workload of MQTT clients. No QoS 1 message may be lost, each QoS 2 message must
// arrive exactly once and in order, and the retained messages must be current. Each connection's
// will must arrive once if it has no delay, and never if the client returns within the delay.
func MQTT(w *World) Clients {
	d := &devices{world: w, vhost: addVhost(w, "mqtt", placementRule{}, api.NewVhost{}), wills: map[string]int{}}
	d.subscribe("subscriber", "#", d.receive)
	random := w.Random("MQTT messages")
	publishing, stop := context.WithCancel(context.Background())
	d.stopPublisher = stop
	d.run("publisher", secondsMax, nil, func(ctx context.Context, c *paho.Client) {
		for publishing.Err() == nil && ctx.Err() == nil {
			for range random.IntN(burstMax) {
				d.publish(ctx, c, byte(1+random.IntN(2)))
			}
			time.Sleep(Between(random, 0, time.Second))
		}
	})
	d.stopMortal = d.run("mortal", 0, nil, func(context.Context, *paho.Client) {})
	return d
}

// run keeps a client connected, and calls use for each connection with a context that ends with it.
func (d *devices) run(id string, willDelay uint32, receive func(*paho.Publish), use func(context.Context, *paho.Client)) (stop func()) {
	w, nodes := d.world, d.world.Nodes()
	random := w.Random("MQTT client " + id)
	session, known := state.NewInMemory(), false
	connect := func(ctx context.Context, will string) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		conn, err := configUntil(ctx, w).Dial("tcp", Pick(random, nodes).Name+mqttPort)
		if err != nil {
			return
		}
		c := paho.NewClient(paho.ClientConfig{Conn: packets.NewThreadSafeConn(conn), Session: session, PacketTimeout: 5 * time.Second})
		c.AddOnPublishReceived(func(p paho.PublishReceived) (bool, error) {
			receive(p.Packet)
			return true, nil
		})
		ack, err := c.Connect(ctx, &paho.Connect{
			ClientID:       id,
			KeepAlive:      3,
			UsernameFlag:   true,
			Username:       d.vhost.Name + ":" + user,
			PasswordFlag:   true,
			Password:       []byte(password),
			Properties:     &paho.ConnectProperties{SessionExpiryInterval: new(uint32(2 * secondsMax))},
			WillMessage:    &paho.WillMessage{Topic: "wills", QoS: 2, Payload: []byte(will)},
			WillProperties: &paho.WillProperties{WillDelayInterval: &willDelay},
		})
		if err != nil {
			return
		}
		w.Eventf("MQTT connection %q is at %v", will, conn.RemoteAddr())
		if known && !ack.SessionPresent {
			w.Errorf("the session of the MQTT client %s is lost", id)
		}
		if known = true; willDelay == 0 {
			d.locked(func() { d.owedWills = append(d.owedWills, will) })
		}
		go func() {
			<-c.Done()
			cancel()
		}()
		use(ctx, c)
		<-c.Done()
	}
	return runUntilStopped(w, func(ctx context.Context) {
		for attempt := 0; ctx.Err() == nil; attempt++ {
			connect(ctx, fmt.Sprint(id, " ", attempt))
			time.Sleep(200 * time.Millisecond)
		}
	})
}

func (d *devices) locked(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

// await waits until check, which runs under the lock, returns true.
func (d *devices) await(goal string, check func() bool) {
	d.world.Await(goal, func() (err error) {
		d.locked(func() {
			if !check() {
				err = fmt.Errorf("published %v, received %v; wills %v of %q", d.published, d.received, d.wills, d.owedWills)
			}
		})
		return err
	})
}

// subscribe starts a client that subscribes once, and then relies on its session.
func (d *devices) subscribe(id, filter string, receive func(*paho.Publish)) {
	var subscribed atomic.Bool
	d.run(id, secondsMax, func(p *paho.Publish) { d.locked(func() { receive(p) }) }, func(ctx context.Context, c *paho.Client) {
		for ; !subscribed.Load() && ctx.Err() == nil; time.Sleep(pollInterval) {
			_, err := c.Subscribe(ctx, &paho.Subscribe{Subscriptions: []paho.SubscribeOptions{{Topic: filter, QoS: 2}}})
			subscribed.Store(err == nil)
		}
	})
	d.await("the MQTT client "+id+" has subscribed", subscribed.Load)
}

// mqttTopic returns the topic of a message. The first one is never overwritten.
func mqttTopic(qos byte, number uint64) string {
	return fmt.Sprint(qos, "/", min(number, 1+number%retainedTopics))
}

// publish hands the next message of a QoS to the client's session, which resends it if necessary.
func (d *devices) publish(ctx context.Context, c *paho.Client, qos byte) {
	var number, behind uint64
	d.locked(func() { number, behind = d.published[qos], d.published[qos]-d.received[qos] })
	if behind > 20 {
		return
	}
	p := &paho.Publish{Topic: mqttTopic(qos, number), QoS: qos, Retain: qos == 2, Payload: numberedBody(number)}
	p.Properties = &paho.PublishProperties{ContentType: fmt.Sprint(number)}
	_, err := c.PublishWithOptions(ctx, p, paho.PublishOptions{Method: paho.PublishMethod_AsyncSend})
	if err == nil || errors.Is(err, paho.ErrNetworkErrorAfterStored) {
		d.locked(func() { d.published[qos]++ })
	}
}

func (d *devices) receive(p *paho.Publish) {
	if will := string(p.Payload); p.Topic == "wills" {
		d.wills[will]++
		if d.wills[will] > 1 || !strings.HasPrefix(will, "mortal") {
			d.world.Errorf("the will %q has arrived %d times", will, d.wills[will])
		}
		return
	}
	number, _ := strconv.ParseUint(p.Properties.ContentType, 10, 64)
	want := d.received[p.QoS]
	if number > want || (number < want && p.QoS == 2) || !bytes.Equal(p.Payload, numberedBody(number)) {
		d.world.Errorf("the MQTT subscriber expects message %d at QoS %d, and gets %d with %d bytes", want, p.QoS, number, len(p.Payload))
	}
	d.received[p.QoS] = max(want, number+1)
}

// Groups returns the data groups that these clients need, or nil for all.
func (d *devices) Groups() []uint64 { return d.world.groupsNeededBy(d.vhost) }

// AwaitProgress implements Clients.
func (d *devices) AwaitProgress() {
	var before [3]uint64
	d.locked(func() { before = d.published })
	d.await("the MQTT clients make progress", func() bool { return d.received[1] > before[1] && d.received[2] > before[2] })
}

// Finish implements Clients.
func (d *devices) Finish() {
	d.stopPublisher()
	d.stopMortal()
	d.await("all MQTT messages and wills have arrived", func() bool {
		return d.received == d.published && !slices.ContainsFunc(d.owedWills, func(will string) bool { return d.wills[will] == 0 })
	})
	want, got := map[string][]byte{}, map[string][]byte{}
	for number := range d.published[2] {
		want[mqttTopic(2, number)] = numberedBody(number)
	}
	d.subscribe("latecomer", "2/+", func(p *paho.Publish) { got[p.Topic] = p.Payload })
	d.await("the retained messages are current", func() bool { return maps.EqualFunc(got, want, bytes.Equal) })
	d.locked(func() { d.world.Eventf("MQTT: %v messages by QoS, and %d wills", d.received, len(d.wills)) })
}
