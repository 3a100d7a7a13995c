package migration

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/cmd/internal/bridge"
	"github.com/understudy-mq/understudy/cmd/internal/bridge/migration/agreed"
	"github.com/understudy-mq/understudy/internal/facts"
	"github.com/understudy-mq/understudy/internal/replay"
	"github.com/understudy-mq/understudy/internal/simnet"
)

// grantAll is a broker that grants every request of one connection, and reports those about queues and exchanges.
func grantAll(l net.Listener, report func(request string)) {
	nc, err := l.Accept()
	if err != nil {
		return
	}
	defer nc.Close()
	head := make([]byte, 8)
	_, _ = io.ReadFull(nc, head)
	_, _ = nc.Write(wire.AppendMethod(nil, 0, &wire.ConnectionStart{VersionMinor: 9, Mechanisms: []byte("PLAIN")}))
	for _, err := io.ReadFull(nc, head[:7]); err == nil; _, err = io.ReadFull(nc, head[:7]) {
		payload := make([]byte, binary.BigEndian.Uint32(head[3:])+1)
		_, _ = io.ReadFull(nc, payload)
		id, args, _ := wire.SplitMethod(payload)
		var declare wire.QueueDeclare
		var remove wire.QueueDelete
		reply := wire.New(id + 1)
		switch name := id.String(); {
		case id == wire.IDConnectionStartOk:
			reply = &wire.ConnectionTune{}
		case id == wire.IDQueueDeclare && declare.Decode(args[:len(args)-1]) == nil && declare.Passive:
		case id == wire.IDQueueDelete && remove.Decode(args[:len(args)-1]) == nil && remove.IfEmpty:
			report("queue.delete-if-empty")
		case strings.HasPrefix(name, "queue.") || strings.HasPrefix(name, "exchange."):
			report(name)
		}
		if id == wire.IDExchangeUnbind {
			reply = &wire.ExchangeUnbindOk{}
		}
		if head[0] == wire.FrameMethod && reply != nil {
			_, _ = nc.Write(wire.AppendMethod(nil, binary.BigEndian.Uint16(head[1:]), reply))
		}
	}
}

// brokers has the objects at RabbitMQ (R) and here (H). q is a durable queue, t a transient one, and a one that deletes itself.
// d is durable and deletes itself. x and y are exchanges, e is one that deletes itself, and x>q is a binding.
type brokers struct {
	objects   [2][]string
	consumers string
	messages  int
}

func (b *brokers) survey(p *pair) *survey {
	s := &survey{begun: time.Now(), selected: map[string]bool{"q": true, "t": true, "a": true, "d": true}}
	status := routeStatus{counted: true, towards: neither}
	for at, names := range b.objects {
		t := newTopology()
		status.halves[at].consumers = strings.Count(b.consumers, "RH"[at:at+1])
		for _, name := range names {
			from, to, binds := strings.Cut(name, ">")
			switch x := (binding{Source: from, Destination: to, Kind: map[bool]string{true: toQueue, false: "exchange"}[s.selected[to]]}); {
			case binds:
				t.bindings[x], t.byQueue[to] = true, append(t.byQueue[to], x)
			case s.selected[name]:
				t.queues[name] = &queue{Name: name, Durable: strings.Contains("qd", name), AutoDelete: strings.Contains("ad", name)}
				t.queues[name].Messages = b.messages
			default:
				t.exchanges[name] = &exchange{Name: name, Type: "direct", Durable: true, AutoDelete: name == "e"}
			}
		}
		s.at[at] = t
	}
	for name := range s.selected {
		p.routes[routeID{name, neither}] = &route{status: status}
	}
	return s
}

// playMirror returns the requests of a situation's last step. A "|" is a survey, six seconds after the one before.
func playMirror(t *testing.T, situation string) (requests string) {
	network, must := simnet.New(time.Millisecond), func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	p := &pair{Migration: &Migration{o: Options{Run: 7}}, ctx: t.Context(), routes: map[routeID]*route{}}
	for at, host := range []string{"R", "H"} {
		l, err := network.Host(host).Listen("tcp", ":5672")
		must(err)
		defer l.Close()
		go grantAll(l, func(request string) { requests = facts.Result(requests, host+":"+request) })
		p.ends[at].Broker, err = bridge.ParseBroker("amqp://u:p@"+host, network.Host("own"))
		must(err)
		control := p.ends[at].Broker.Control()
		defer control.Close()
		p.at[at] = connections{declare: control, probe: control}
	}
	var b brokers
	m := newMirror(p, &record{Record: &agreed.Record{Entries: map[agreed.Key]agreed.Entry{}}})
	for word, value := range facts.Words(situation) {
		s, names := b.survey(p), strings.Split(string(value), ",")
		requests = ""
		switch word {
		case "|":
			m.adjust(s)
			p.last.Store(s)
			time.Sleep(6 * time.Second)
		case "import":
			m.record.Import(s.at[there].objects(), s.at[here].objects())
		case "trial":
			m.markTrialObjects(s)
		case "restart", "next-run":
			p.o.Run += agreed.Run(strings.Count(word, "next"))
			m = newMirror(p, m.record)
		case "stop":
			m.deleteUnusedCopies(p.ctx)
		case "consumers":
			b.consumers = string(value)
		case "messages":
			b.messages = 1
		}
		for at, host := range []string{"R", "H"} {
			if word == "-"+host {
				b.objects[at] = slices.DeleteFunc(b.objects[at], func(name string) bool { return slices.Contains(names, name) })
			} else if word == host || word == "both" {
				b.objects[at] = append(b.objects[at], names...)
			}
		}
	}
	return requests
}

func TestTheMirrorCopiesWhatIsNewAndRepeatsOnlyADeletionThatItHasWatched(t *testing.T) {
	const bound = "both=q,x,x>q "
	facts.Table{
		"R=q,x,x>q |":                          "H:exchange.declare H:queue.declare H:queue.bind",
		"both=x,y H=t,x>y |":                   "R:queue.declare R:exchange.bind",
		"both=q,x | -R=q,x | |":                "",
		"both=q | -R=q | consumers=H |":        "R:queue.declare",
		"both=q consumers=H | -R=q | |":        "",
		"both=q consumers=H | next-run -R=q |": "R:queue.declare",
		"both=t consumers=H | -R=t |":          "R:queue.declare",
		"both=q import -H=q |":                 "H:queue.declare", // a trial's deletion must not reach production
		"both=q import -R=q consumers=H |":     "",

		"H=q,x,x>q trial |":                        "R:exchange.declare",
		"both=x H=q,x>q trial consumers=H |":       "R:queue.declare R:queue.bind",
		"both=q,x,y,y>q H=x>y trial |":             "",
		"both=q,x,y,y>q H=x>y trial consumers=H |": "R:exchange.bind",

		bound + "consumers=R | -R=x>q |":                  "",
		bound + "consumers=R | -R=x>q | |":                "H:queue.unbind",
		bound + "consumers=R | -R=x>q | R=x>q | -R=x>q |": "",
		bound + "consumers=R | -R=x>q next-run | |":       "",
		bound + "consumers=RH | -R=x>q | |":               "",
		bound + "| -R=x>q | |":                            "",
		bound + "consumers=R | -R=x,x>q | R=x | |":        "", // it has gone with its exchange
		bound + "import -R=x>q |":                         "H:queue.unbind",
		bound + "import -H=x>q |":                         "H:queue.bind",
		bound + "| -R=q,x>q | consumers=H |":              "R:queue.declare R:queue.bind",
		"both=x,y,x>y | -H=x>y | |":                       "R:exchange.unbind",
		"both=a,x,x>a consumers=H | -R=x>a |":             "R:queue.bind",

		"R=a | H=a -R=a |":                            "",
		"R=a | H=a -R=a messages | |":                 "H:queue.delete",
		"R=a | H=a -R=a messages next-run | |":        "",
		"R=a | H=a consumers=H | consumers= -R=a | |": "",
		"R=t | H=t -R=t | |":                          "H:queue.delete-if-empty",
		"R=t | H=t -R=t messages | |":                 "",
		"R=d | H=d -R=d | |":                          "H:queue.delete-if-empty",
		"both=x,e,x>e | -R=x>e | |":                   "H:exchange.unbind",
		"both=x,e R=x>e | H=x>e | -H=x>e |":           "H:exchange.bind",
		"R=q | H=q -R=q | |":                          "",
		"R=a | H=a | -H=a |":                          "H:queue.declare",
		"R=t | H=t | -H=t |":                          "",
		"R=t | H=t | -H=t restart |":                  "H:queue.declare", // its node may have stopped
		"H=t | R=t | -R=t |":                          "R:queue.declare",
		"R=a,t,q | H=a,t,q | stop":                    "H:queue.delete-if-empty",
		"both=a | stop":                               "",
	}.Check(t, func(situation string) (requests string) {
		replay.Test(t, func(t *testing.T) {
			requests = playMirror(t, situation)
			time.Sleep(time.Minute) // the connections end
		})
		return requests
	})
}
