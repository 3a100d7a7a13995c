package simulation

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/site/backup"
	"github.com/understudy-mq/understudy/cmd/internal/testing/mqtttest"
	"github.com/understudy-mq/understudy/cmd/internal/tools/losttail"
	"github.com/understudy-mq/understudy/replication"
)

const erasurePath = "/api/erasure"

// marked is content that is planted between the messages of a stock, and then removed in every way.
type marked struct {
	*stock
	random *rand.Rand
	marks  map[string]string // by the way of removal
	rounds int
}

// newMark returns a text that the store's compression leaves as it is.
func (m *marked) newMark(kind string) string {
	b := make([]byte, 18)
	for i := range b {
		b[i] = byte(m.random.Uint32())
	}
	mark := base64.RawURLEncoding.EncodeToString(b)
	m.marks[fmt.Sprint(kind, " ", m.rounds)] = mark
	return mark
}

func newMarked(s *Site) *marked {
	return &marked{stock: &stock{Site: s, vhosts: []string{""}}, random: s.world.Random("marks"), marks: map[string]string{}}
}

// plant stores marked content in every kind of object, and returns the function that removes it.
func (m *marked) plant(n *Node) (remove func()) {
	w := m.world
	m.rounds++
	round := m.rounds
	name := func(kind string) string { return fmt.Sprint(kind, round) }
	m.add(n, 2)
	m.createVhost(name("team"), "{}")
	c, team := n.openClient(""), n.openClient(name("team"))
	c.declare("quorum", name("acknowledged"), name("purged"), name("deleted"), name("expired"), name("letters"))
	c.declare("stream", name("truncated"), name("ended"))
	team.declare("classic", "work")
	team.store("work", m.newMark("vhost"))
	for _, kind := range []string{"acknowledged", "purged", "deleted", "truncated", "ended"} {
		c.store(name(kind), m.newMark(kind))
	}
	c.store(name("truncated"), "stays")
	c.store(name("purged"), m.newMark("first piece")+strings.Repeat("x", 1200<<10)+m.newMark("last piece"))
	_, err := c.QueueDeclare(name("dying"), true, false, false, false,
		amqp.Table{"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": name("letters")})
	w.Must("declare a queue with dead letters", err)
	c.store(name("dying"), m.newMark("dead letter"))
	w.Must("publish a header", c.Publish("", name("purged"), false, false, amqp.Publishing{Headers: amqp.Table{"h": m.newMark("header")}}))
	w.Must("publish with a delay", c.Publish("", name("deleted"), false, false,
		amqp.Publishing{Headers: amqp.Table{"x-delay": 1 << 30}, Body: []byte(m.newMark("delayed"))}))
	w.Must("publish with a TTL", c.Publish("", name("expired"), false, false,
		amqp.Publishing{Expiration: "500", Body: []byte(m.newMark("expired"))}))
	c.store("nowhere", m.newMark("unroutable"))
	tx, err := c.conn.Channel()
	w.Must("open a channel", err)
	w.Must("begin a transaction", tx.Tx())
	w.Must("publish in it", tx.Publish("", name("purged"), false, false, amqp.Publishing{Body: []byte(m.newMark("rolled back"))}))
	device := n.connectDevice(name("device"), m.newMark("will"))
	device(retainedPublish, mqtttest.Text(name("topic"))+m.newMark("retained"))
	m.add(n, 2)
	time.Sleep(time.Second)
	return func() {
		queue := func(kind string) string { return "/api/queues/%2F/" + name(kind) }
		w.Must("acknowledge", nextFrom(w, "a delivery", c.subscribe(name("acknowledged"), false)).Ack(false))
		w.Must("roll back", tx.TxRollback())
		device(retainedPublish, mqtttest.Text(name("topic")))
		device(disconnect, "")
		n.mustSubmit(http.MethodPost, queue("truncated")+"/truncate", `{"before_offset":1}`)
		for _, path := range []string{
			queue("purged") + "/contents", queue("letters") + "/contents", queue("deleted"), queue("ended"), "/api/vhosts/" + name("team"),
		} {
			n.mustSubmit(http.MethodDelete, path, "")
		}
		time.Sleep(time.Second)
		hangUp(c.conn)
	}
}

// The first bytes of MQTT packets.
const (
	connect         = 0x10
	retainedPublish = 0x31
	disconnect      = 0xe0
)

// connectDevice connects an MQTT client with a will, and returns the function that sends a short packet.
func (n *Node) connectDevice(id, will string) (send func(first byte, body string)) {
	conn, err := n.world.Clients.DialContext(context.Background(), "tcp", n.Name+mqttPort)
	n.world.Must("connect a device", err)
	n.world.Cleanup(func() { conn.Close() })
	send = func(first byte, body string) {
		_, err := conn.Write(append([]byte{first, byte(len(body))}, body...))
		n.world.Must("send a packet", err)
	}
	const cleanWithWillAndLogin = "\x04\xc6\x00\x00"
	text := mqtttest.Text
	send(connect, text("MQTT")+cleanWithWillAndLogin+text(id)+text("wills")+text(will)+text(user)+text(password))
	_, err = io.ReadFull(conn, make([]byte, 4))
	n.world.Must("read the response", err)
	return send
}

// foundAt returns the files of a node that have a mark, by the kind of mark.
func (m *marked) foundAt(n *Node) map[string][]string {
	found := map[string][]string{}
	var visit func(name string)
	visit = func(name string) {
		children, _ := n.disk.List(name) // a file has none
		for _, child := range children {
			visit(path.Join(name, child))
		}
		if info, err := n.disk.Stat(name); err != nil || info.IsDir() {
			return
		}
		f, err := n.disk.Open(name)
		if err != nil {
			return // the node has just removed it
		}
		defer f.Close()
		content, err := io.ReadAll(f)
		m.world.Must("read "+name, err)
		for kind, mark := range m.marks {
			if bytes.Contains(content, []byte(mark)) {
				found[kind] = append(found[kind], name)
			}
		}
	}
	visit("/")
	return found
}

// wantEverywhere is the control: the search finds the marks, and some of them in the given directories.
func (m *marked) wantEverywhere(nodes []*Node, directories ...string) {
	for _, n := range nodes {
		found := m.foundAt(n)
		for kind := range m.marks {
			if found[kind] == nil {
				m.world.Errorf("no file of %s has the mark %q", n.Name, kind)
			}
		}
		files := strings.Join(slices.Concat(slices.Collect(maps.Values(found))...), " ")
		for _, directory := range directories {
			if !strings.Contains(files, "/"+directory+"/") {
				m.world.Errorf("%s has no mark in %s, only in %s", n.Name, directory, files)
			}
		}
	}
}

func (m *marked) wantNowhere(nodes ...*Node) {
	for _, n := range nodes {
		if found := m.foundAt(n); len(found) > 0 {
			m.world.Errorf("%s still has %v", n.Name, found)
		}
	}
}

// wantTheRest checks the messages that were not removed.
func (m *marked) wantTheRest(nodes ...*Node) {
	m.awaitAll(nodes...)
	for _, n := range nodes {
		c := n.openClient("")
		deliveries, err := c.Consume("truncated1", "", false, false, false, false, amqp.Table{"x-stream-offset": 0})
		m.world.Must("read the stream", err)
		d := nextFrom(m.world, "the rest of the stream", deliveries)
		if string(d.Body) != "stays" || d.Headers["x-stream-offset"] != int64(1) {
			m.world.Errorf("the truncated stream of %s begins with %q, %v", n.Name, d.Body, d.Headers)
		}
	}
}

// awaitErasure waits until the nodes of all sites have the given states, in order.
func (n *Node) awaitErasure(want ...string) (e api.Erasure) {
	n.world.t.Helper()
	n.world.Await(fmt.Sprint("the erasure has the states ", want), func() error {
		e = api.Erasure{}
		err := n.world.Operator.Get(n, erasurePath+"?backups=true", &e)
		var states []string
		for _, s := range e.Sites {
			for _, x := range s.Nodes {
				states = append(states, x.State)
			}
		}
		if err != nil || !slices.Equal(states, want) {
			time.Sleep(time.Second)
			return fmt.Errorf("it is %+v (error: %v)", e, err)
		}
		return nil
	})
	return e
}

func allDone(nodes int) []string { return slices.Repeat([]string{api.ErasureDone}, nodes) }

// useSmallSegments makes a little traffic fill and recycle files.
func useSmallSegments(w *World, historyHours float64) {
	for _, n := range w.Nodes() {
		n.Config.HistoryHours = historyHours
		n.Export = losttail.Export
		n.TuneRaft = func(o *replication.Options) { o.SegmentBytes = 2 << 20 }
	}
}

// plantTwice leaves removed content in the store and in the log.
func (m *marked) plantTwice(n *Node) {
	remove := m.plant(n)
	for _, x := range m.world.Nodes() {
		x.evacuate(1)
	}
	time.Sleep(time.Minute) // for a rewind image
	removeMore := m.plant(n)
	m.wantEverywhere(m.world.Nodes(), "log", "store", "streams")
	remove()
	removeMore()
}

func TestAnErasureLeavesRemovedContentInNoFileOfEitherSite(t *testing.T) {
	Search(t, 2, func(w *World) {
		random := w.Random("erasure")
		p := addLinkedSites(w, Pick(random, []int{1, 3}), Pick(random, []int{1, 3}), 1)
		useSmallSegments(w, Pick(random, []float64{0, 24, 24}))
		p.start()
		n, m := p.primary.contact(), newMarked(p.primary)
		m.plantTwice(n)
		n.mustSubmit(http.MethodPost, erasurePath, "")
		for range random.IntN(4) {
			time.Sleep(time.Duration(random.Int64N(int64(Pick(random, []time.Duration{3 * time.Second, time.Minute})))))
			victims := Pick(random, [][]*Node{w.Nodes(), {Pick(random, w.Nodes())}})
			for _, x := range victims {
				x.PowerOff()
			}
			for _, x := range victims {
				x.Start()
			}
		}
		n.awaitErasure(allDone(len(w.Nodes()))...)
		m.wantNowhere(w.Nodes()...)
		m.wantTheRest(p.primary.Nodes...)
		if got := n.changesAt("erasure_requested"); len(got) != 1 || got[0].By != user {
			w.Errorf("the audit log has %+v", got)
		}
		m.add(n, 1)
		p.awaitCaughtUp()
		p.primary.killNodes()
		p.standby.contact().awaitSubmit(http.MethodPost, forcedPromotionPath, "")
		m.wantTheRest(p.standby.Nodes...)
	})
}

func TestRemovedContentLeavesAnIdlePairWithinAnHourAfterTheWindow(t *testing.T) {
	Run(t, 1, func(w *World) {
		const window = 8 * time.Minute
		p := addLinkedSites(w, 1, 1, 1)
		useSmallSegments(w, window.Hours())
		p.start()
		n, m := p.primary.contact(), newMarked(p.primary)
		m.plantTwice(n)
		time.Sleep(window - time.Minute)
		m.wantEverywhere(w.Nodes())  // the history keeps its promise too
		time.Sleep(35 * time.Minute) // the rest of the hour is for a longer window's step, and for the work
		m.wantNowhere(w.Nodes()...)
		m.wantTheRest(n)
	})
}

func TestRestartsDoNotPostponeTheRegularErasure(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 1, 1)
		n, m := s.contact(), newMarked(s)
		n.Config.HistoryHours = 0
		c := n.openClient("")
		c.declare("classic", "work")
		c.store("work", m.newMark("purged"))
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/work/contents", "")
		m.wantEverywhere(w.Nodes())
		for range 4 {
			n.Stop()
			n.Start()
			time.Sleep(11 * time.Minute)
		}
		m.wantNowhere(n)
	})
}

func TestAnErasureNamesTheMessagesThatAreStillHeld(t *testing.T) {
	Run(t, 1, func(w *World) {
		s := startSiteOfGroups(w, 1, 1)
		n, m := s.contact(), newMarked(s)
		c := n.openClient("")
		c.declare("classic", "deleted", "expiring")
		c.store("deleted", m.newMark("unacknowledged"))
		delivery := nextFrom(w, "a delivery", c.subscribe("deleted", false))
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/deleted", "")
		c.store("expiring", "head")
		w.Must("publish with a TTL", c.Publish("", "expiring", false, false,
			amqp.Publishing{Expiration: "100", Body: []byte(m.newMark("expired"))}))
		time.Sleep(time.Second)
		n.awaitSubmit(http.MethodPost, erasurePath, "")
		w.Must("acknowledge", delivery.Ack(false))
		n.mustSubmit(http.MethodDelete, "/api/queues/%2F/expiring/contents", "")
		e := n.awaitErasure(api.ErasureDone)
		if got := e.Remaining; len(got) != 2 || !strings.Contains(got[0], `"expiring"`) || !strings.Contains(got[1], "deleted queue") {
			w.Errorf("the erasure names %q", got)
		}
		if got := e.Sites[0].Nodes[0].HistorySeconds; got > 600 {
			w.Errorf("a new node has lost %d seconds of history", got)
		}
		n.awaitSubmit(http.MethodPost, erasurePath, "")
		if got := n.awaitErasure(api.ErasureDone).Remaining; len(got) > 0 {
			w.Errorf("the second erasure names %q", got)
		}
		m.wantNowhere(n)
	})
}

func TestAnErasureStopsBlamingASiteOnceThatReturns(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).start()
		n, standby := p.primary.contact(), p.standby.contact()
		standby.Kill()
		time.Sleep(90 * time.Second)
		n.awaitSubmit(http.MethodPost, erasurePath, "")
		n.awaitErasure(api.ErasureBlocked, api.ErasureUnreachable)
		standby.Start()
		w.Await("the standby is connected", func() error {
			if e := mustGet[api.Erasure](n, erasurePath); e.Sites[1].Nodes[0].State == api.ErasureUnreachable {
				return fmt.Errorf("the erasure is %+v", e)
			}
			return nil
		})
		if got := mustGet[api.Erasure](n, erasurePath).Sites[0].Nodes[0]; got.State == api.ErasureBlocked {
			w.Errorf("after the standby's return, the erasure is %+v", got)
		}
	})
}

func TestAnErasureWaitsForNodesAndSitesThatAreAway(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 3, 1, 1)
		useSmallSegments(w, 24)
		for _, n := range w.Nodes() {
			n.Config.LinkHoldSeconds = 30
		}
		p.start()
		n, m := p.primary.Nodes[0], newMarked(p.primary)
		remove := m.plant(n)
		late, standby := p.primary.Nodes[2], p.standby.contact()
		standby.mustRefuse(http.MethodPost, erasurePath, "", "primary")
		late.Kill()
		standby.Kill()
		w.Await("the node is ready", n.admitsClient)
		time.Sleep(noticeTime)
		remove()
		n.awaitSubmit(http.MethodPost, erasurePath, "")
		time.Sleep(90 * time.Second) // the standby's retention has ended
		n.awaitErasure(api.ErasureBlocked, api.ErasureBlocked, api.ErasureUnreachable, api.ErasureUnreachable)
		standby.Start()
		n.awaitErasure(api.ErasureDone, api.ErasureDone, api.ErasureUnreachable, api.ErasureDone)
		late.Start()
		n.awaitErasure(allDone(4)...)
		m.wantNowhere(w.Nodes()...)
		m.wantTheRest(p.primary.Nodes...)
	})
}

func TestAnErasureRemovesFormerDataAndNamesWhatItKeeps(t *testing.T) {
	Run(t, 1, func(w *World) {
		p := addLinkedSites(w, 1, 1, 1).withMemoryStore()
		useSmallSegments(w, 24)
		p = p.start().protect()
		store := addBackupStore(w)
		store.setAt(p.primary.contact())
		m := newMarked(p.primary)
		m.plant(p.primary.contact())()
		p.standby.contact().awaitSubmit(http.MethodPost, "/api/link/switchover", "{}")
		p = p.awaitRejoin()
		n, former := p.primary.contact(), p.standby.contact()
		m.wantEverywhere([]*Node{former}, "former")
		kept := path.Join(former.Config.Data, "left", "earlier")
		w.Must("make a directory", former.disk.MkdirAll(kept, 0o700))
		last := n.awaitBackup("the new primary has a backup", func(api.BackupStatus) bool { return true }).Backup

		n.mustSubmit(http.MethodPost, erasurePath, "")
		e := n.awaitErasure(allDone(2)...)
		m.wantNowhere(w.Nodes()...)
		if got := e.Sites[1].Nodes[0].Kept; !slices.Equal(got, []string{kept}) {
			w.Errorf("the erasure names the safety copies %v, want %s", got, kept)
		}
		n.awaitBackup("a new backup has begun", func(s api.BackupStatus) bool { return s.Backup != last })
		var ids []string
		for _, b := range n.awaitErasure(allDone(2)...).Backups {
			ids = append(ids, b.ID)
		}
		list, err := backup.List(context.Background(), store.Place)
		w.Must("list the backups", err)
		if _, err := backup.Remove(context.Background(), list, append(ids, list[len(list)-1].ID), false); err == nil {
			w.Errorf("the last backup can be removed without force")
		}
		store.wantIntact(3)
		_, err = backup.Remove(context.Background(), list, ids, false)
		w.Must("remove the earlier backups", err)
		restored := w.startRestored("restored", store.wantIntact(1))
		defer restored.Stop()
		m.wantNowhere(restored)
		m.wantTheRest(restored)

		former.awaitSubmit(http.MethodPost, "/api/link/switchover", "{}")
		p.awaitRejoin()
		m.wantTheRest(former)
		if n.timesLogged("cannot rewind") > 0 {
			w.Errorf("%s could not rewind after the erasure", n.Name)
		}
	})
}

func TestAStreamIsTruncatedAtATime(t *testing.T) {
	Run(t, 1, func(w *World) {
		n := startSiteOfGroups(w, 1, 1).contact()
		c := n.openClient("")
		c.declare("stream", "events")
		var times []time.Time
		for i := range 4 {
			time.Sleep(time.Second)
			times = append(times, time.Now().Add(-time.Second/2))
			c.store("events", fmt.Sprint(i))
		}
		const route = "/api/queues/%2F/events/truncate"
		n.mustRefuse(http.MethodPost, route, "{}", "either")
		n.mustRefuse(http.MethodPost, route, `{"before_offset":5}`, "beyond")
		for _, step := range []struct {
			before time.Time
			want   api.Truncated
		}{
			{times[0], api.Truncated{}},
			{times[2], api.Truncated{Removed: 2, FirstOffset: 2}},
			{times[1], api.Truncated{FirstOffset: 2}},
			{time.Now().Add(time.Hour), api.Truncated{Removed: 2, FirstOffset: 4}},
		} {
			var got api.Truncated
			w.Must("truncate", w.Operator.Call(n, http.MethodPost, route, api.Truncation{BeforeTime: step.before}, &got))
			if got != step.want {
				w.Errorf("a truncation before %v returns %+v, want %+v", step.before, got, step.want)
			}
		}
	})
}
