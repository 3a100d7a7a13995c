package node

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math"
	"net"
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// options is launch.Options, which TestMain supplies, because package launch imports this one.
var options func(*testing.T, config.Config) Options

// UseOptions sets the function that returns the options of a test's node.
func UseOptions(f func(*testing.T, config.Config) Options) { options = f }

func start(t *testing.T, c config.Config) *Node {
	t.Helper()
	return startWith(t, options(t, c))
}

// startWith starts a node that is stopped when the test ends, if it was not before.
func startWith(t *testing.T, o Options) *Node {
	t.Helper()
	return nodetest.Start(t, Start, o)
}

func TestASingleNodeKeepsConfirmedMessagesAcrossARestart(t *testing.T) {
	t.Parallel()
	c := settings(t, 1)
	n := start(t, c)
	ready(t, n)
	id := n.ClusterID()
	client := dial(t, n)
	send(t, client, "q", "kept")
	stop(t, n)

	n = start(t, c)
	ready(t, n)
	if n.ClusterID() != id || id == "" {
		t.Errorf("cluster id %q, was %q", n.ClusterID(), id)
	}
	if got := take(t, dial(t, n), "q"); got != "kept" {
		t.Errorf("got %q, want kept", got)
	}
}

func TestTheAdminPortShowsTheClientsObjects(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	send(t, client, "a queue/1", "x")
	ch, err := client.Channel()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("a queue/1", "tag", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	name := client.LocalAddr().String() + " -> " + client.RemoteAddr().String()
	for path, want := range map[string]string{
		"/health/ready":                     `"status":"ok"`,
		"/api/queues/%2F/a%20queue%2F1":     `"name":"a queue/1","vhost":"/"`,
		"/api/queues":                       `"consumers":1`,
		"/api/exchanges/%2F/amq.topic":      `"type":"topic"`,
		"/api/exchanges/%2F/amq.default":    `"type":"direct"`,
		"/api/bindings/%2F":                 `"destination":"a queue/1"`,
		"/api/consumers":                    `"connection_name":"` + name,
		"/api/connections":                  `"user":"guest"`,
		"/api/cluster":                      `"id":"` + n.ClusterID(),
		"/api/groups":                       `"role":"leader"`,
		"/api/nodes":                        `"running":true`,
		"/api/overview":                     `"queues":1`,
		"/api/vhosts":                       `"name":"/"`,
		"/metrics":                          "understudy_log_fsync_seconds_count",
		"/api/health/checks/virtual-hosts":  `"ok"`,
		"/debug/pprof/cmdline":              "",
		"/api/health/checks/local-alarms":   `"ok"`,
		"/api/connections/" + urlPath(name): `"name":"` + name,
	} {
		status, body := ask(t, n, path)
		if body = strings.ReplaceAll(body, `\u003e`, ">"); status != http.StatusOK || !strings.Contains(body, want) {
			t.Errorf("GET %s: %d %s\nwant 200 with %s", path, status, body, want)
		}
	}
}

func TestAClosedConnectionGetsTheReason(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	client := dial(t, n)
	closed := client.NotifyClose(make(chan *amqp.Error, 1))
	eventually(t, "the connection is listed", func() bool { return len(n.management.Connections(t.Context())) == 1 })
	if there, err := n.management.CloseConnection(t.Context(), n.management.Connections(t.Context())[0].Name,
		"for a test"); !there || err != nil {
		t.Fatalf("the connection was not closed: %v, %v", there, err)
	}
	wantClosed(t, closed, "for a test")
	if there, err := n.management.CloseConnection(t.Context(), "nobody", ""); there || err != nil {
		t.Errorf("a connection that is not there was closed: %v, %v", there, err)
	}
}

func TestADrainClosesClientsWith320AndIsNotReady(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	closed := dial(t, n).NotifyClose(make(chan *amqp.Error, 1))
	stop(t, n)
	wantClosed(t, closed, "stopped")
	if n.Ready() == nil {
		t.Error("a stopped node says that it is ready")
	}
}

func TestAPortInUseStopsTheStartAndReleasesTheDataDirectory(t *testing.T) {
	c := settings(t, 1)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c.Admin = l.Addr().String()
	_, err = Start(context.Background(), options(t, c))
	wantError(t, err, "address already in use")
	wantUnlocked(t, c.Data)
}

func TestANodeThatIsStillFormingIsNotReady(t *testing.T) {
	simulate(t, func(t *testing.T) {
		c := settings(t, 1)
		c.Cluster = fmt.Sprintf("1=%s,2=%s", c.Peer, nodetest.Addresses(t, 1)[0]) // node 2 never comes: no majority
		n := start(t, c)
		status, body := ask(t, n, "/health/ready")
		if status != http.StatusServiceUnavailable || !strings.Contains(body, "no quorum") {
			t.Errorf("%d %s, want 503", status, body)
		}
		if status, _ := ask(t, n, "/health/live"); status != http.StatusOK {
			t.Errorf("live: %d, want 200", status)
		}
	})
}

func TestANodeJoinsARunningClusterAndIsPromoted(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		send(t, dial(t, first), "q", "before")

		c := settings(t, 2)
		c.Groups, c.Join = 7, "http://"+address(first, protocolHTTP) // the cluster's two groups override the setting
		second := start(t, c)
		ready(t, second)
		if second.ClusterID() != first.ClusterID() || len(second.groups.All()) != len(first.groups.All()) {
			t.Errorf("it is in cluster %s with %d groups, want %s with %d",
				second.ClusterID(), len(second.groups.All()), first.ClusterID(), len(first.groups.All()))
		}
		eventually(t, "node 2 is promoted", func() bool {
			return first.management.Placement.PromoteMember(context.Background(), "", 2) == nil
		})
		eventually(t, "node 2 knows that it is a voter", func() bool {
			members := second.management.Cluster().Members
			return len(members) == 2 && members[1].Role == "voter" && members[1].Address == c.Peer
		})
		if got := take(t, dial(t, second), "q"); got != "before" {
			t.Errorf("got %q through node 2, want before", got)
		}
		stop(t, second)
		second = start(t, c) // --join and --groups are ignored now
		ready(t, second)
		stop(t, second)
	})
}

func TestAPeerAddressThatIsTakenIsNamedWithItsFlag(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c := settings(t, 1)
	c.Peer = taken.Addr().String()
	_, err = Start(context.Background(), options(t, c))
	wantError(t, err, "--peer: listen tcp "+c.Peer, "choose another address")
}

func TestANodeIDThatTheClusterHasIsRefusedToJoin(t *testing.T) {
	simulate(t, func(t *testing.T) {
		first := start(t, settings(t, 1))
		ready(t, first)
		c := settings(t, 1)
		c.Join = "http://" + address(first, protocolHTTP)
		_, err := Start(context.Background(), options(t, c))
		wantError(t, err, "has a node 1 already", "choose another --node-id")
	})
}

func TestASurvivorBecomesAClusterOfItsOwn(t *testing.T) {
	simulate(t, func(t *testing.T) {
		settingsOf := []config.Config{settings(t, 1), settings(t, 2)}
		cluster := fmt.Sprintf("1=%s,2=%s", settingsOf[0].Peer, settingsOf[1].Peer)
		var nodes []*Node
		for i := range settingsOf {
			settingsOf[i].Cluster = cluster
			nodes = append(nodes, start(t, settingsOf[i]))
		}
		ready(t, nodes...)
		former := nodes[0].ClusterID()
		send(t, dial(t, nodes[0]), "q", "kept")
		_, err := ForceNewCluster(context.Background(), options(t, settingsOf[1]), false)
		wantError(t, err, "in use by another process")
		stop(t, nodes[0])
		stop(t, nodes[1])

		r, err := ForceNewCluster(context.Background(), options(t, settingsOf[1]), false)
		if err != nil {
			t.Fatal(err)
		}
		if r.Former != former || r.ClusterID == former || len(r.Groups) != 3 {
			t.Errorf("recovered %+v, former id %s", r, former)
		}
		n := start(t, settingsOf[1])
		ready(t, n)
		if n.ClusterID() != r.ClusterID || len(n.management.Cluster().Members) != 1 {
			t.Errorf("cluster %s with members %v, want %s and one", n.ClusterID(), n.management.Cluster().Members, r.ClusterID)
		}
		if got := take(t, dial(t, n), "q"); got != "kept" {
			t.Errorf("got %q, want kept", got)
		}
		third := settings(t, 3) // this node replays a log that still has the former cluster id
		third.Join = "http://" + address(n, protocolHTTP)
		ready(t, start(t, third))
	})
}

func TestRecoveryOfAnEmptyDirectoryIsRefused(t *testing.T) {
	_, err := ForceNewCluster(context.Background(), options(t, settings(t, 1)), false)
	wantError(t, err, "not the data directory of a node")
}

func TestAStopEndsWithItsTime(t *testing.T) {
	n := start(t, settings(t, 1))
	ready(t, n)
	over, cancel := context.WithCancel(context.Background())
	cancel()
	if err := n.Stop(over); err != nil && !errors.Is(err, context.Canceled) {
		t.Errorf("stop: %v", err)
	}
	eventually(t, "the folder is given back", func() bool { // the shutdown continues after Stop has timed out
		f, err := datadir.Open(nil, n.cfg.Data, tested)
		return err == nil && f.Close() == nil
	})
}

func TestClientsAndNodesSpeakTLS(t *testing.T) {
	simulate(t, func(t *testing.T) {
		authority := certstest.New(t)
		files, _ := authority.Issue("node")
		both := []config.Config{settings(t, 1), settings(t, 2)}
		var nodes []*Node
		for _, c := range both {
			c.Cluster = fmt.Sprintf("1=%s,2=%s", both[0].Peer, both[1].Peer)
			c.AMQPS = "127.0.0.1:0"
			c.TLSCert = files.Cert
			c.TLSKey = files.Key
			c.PeerTLSCert = files.Cert
			c.PeerTLSKey = files.Key
			c.PeerTLSCA = files.CA
			nodes = append(nodes, start(t, c))
		}
		ready(t, nodes...)
		client, err := nodetest.DialConfig("amqps://guest:guest@"+address(nodes[0], protocolAMQPS)+"/",
			amqp.Config{TLSClientConfig: &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost"}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		send(t, client, "q", "secret")
		if got := nodes[0].management.Connections(t.Context()); len(got) != 1 || !got[0].SSL {
			t.Errorf("connections %+v, want one with TLS", got)
		}
		old := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}
		if _, err := nodetest.Host().DialTLS(t.Context(), both[0].Peer, old); err == nil {
			t.Error("a peer with an old TLS was let in")
		}
	})
}

func TestUnusableCertificatesStopTheStart(t *testing.T) {
	c := settings(t, 1)
	c.AMQPS = "127.0.0.1:0"
	c.TLSCert = "/no/such/cert"
	c.TLSKey = "/no/such/key"
	_, err := Start(context.Background(), options(t, c))
	wantError(t, err, "/no/such/cert")
	wantUnlocked(t, c.Data)
}

// queuesOf lists a vhost's queues.
func queuesOf(n *Node, vhost string) (rows []api.Queue) {
	refs, _, _ := n.management.PickQueues(api.QueuePick{
		Vhosts: []string{vhost},
		Match:  func(string) bool { return true },
		Max:    math.MaxInt,
	})
	for _, row := range n.management.QueuesAt(refs, api.Ranges{}) {
		rows = append(rows, row)
	}
	return rows
}

func TestADrainMovesLeadershipBeforeClientsAreClosed(t *testing.T) {
	simulate(t, func(t *testing.T) {
		nodes := trio(t)
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		for _, group := range nodes[0].groups.All() {
			if err := nodes[0].groups.Node().TransferLeader(ctx, group, 1); err != nil {
				t.Fatal(err)
			}
		}
		leads := func() (groups []uint64) {
			for _, group := range nodes[1].groups.All() {
				if nodes[1].groups.Status(group).Leader == 1 {
					groups = append(groups, group)
				}
			}
			return groups
		}
		eventually(t, "node 1 leads all groups", func() bool { return len(leads()) == len(nodes[1].groups.All()) })
		closed := dial(t, nodes[0]).NotifyClose(make(chan *amqp.Error, 1))
		stopped := make(chan struct{})
		go func() {
			stop(t, nodes[0])
			close(stopped)
		}()
		wantClosed(t, closed, "node is being stopped")
		if led := leads(); len(led) > 0 {
			t.Errorf("node 1 still leads groups %v when its client is closed", led)
		}
		<-stopped
	})
}

// trio starts a cluster of three nodes.
func trio(t *testing.T) []*Node {
	t.Helper()
	var nodes []*Node
	for _, c := range nodetest.Together(t, 3) {
		nodes = append(nodes, start(t, c))
	}
	ready(t, nodes...)
	return nodes
}
