package node

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	amqp10 "github.com/Azure/go-amqp"
	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// startChanged starts a single node with changed settings, and waits until it is ready.
func startChanged(t *testing.T, change func(*config.Config)) *Node {
	t.Helper()
	c := settings(t, 1)
	change(&c)
	wantSuccess(t, c.Validate())
	n := start(t, c)
	ready(t, n)
	return n
}

func wantSuccess(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// enableTLS adds a TLS port to the settings, and returns the configuration of a client with a
// certificate.
func enableTLS(t *testing.T, c *config.Config) *tls.Config {
	ca := certstest.New(t)
	files, _ := ca.Issue("node")
	c.AMQPS = "127.0.0.1:0"
	c.TLSCert = files.Cert
	c.TLSKey = files.Key
	c.TLSCA = files.CA
	pair, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	wantSuccess(t, err)
	return &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", Certificates: []tls.Certificate{pair}}
}

// wantLogin checks a login with both AMQP versions, after a PROXY header that may be empty. The
// password is the user's name.
func wantLogin(t *testing.T, n *Node, header string, secure *tls.Config, user string, admitted bool) {
	t.Helper()
	connect := func() net.Conn {
		protocol := protocolAMQP
		if secure != nil {
			protocol = protocolAMQPS
		}
		nc, err := nodetest.Connect("tcp", address(n, protocol))
		wantSuccess(t, err)
		t.Cleanup(func() { _ = nc.Close() })
		_, _ = io.WriteString(nc, header) // a failure shows in the login
		if secure != nil {
			return tls.Client(nc, secure)
		}
		return nc
	}
	_, err091 := amqp.Open(connect(), amqp.Config{Vhost: "/", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: user, Password: user}}})
	_, err10 := amqp10.NewConn(t.Context(), connect(), &amqp10.ConnOptions{SASLType: amqp10.SASLTypePlain(user, user)})
	if (err091 == nil) != admitted || (err10 == nil) != admitted {
		t.Errorf("%s after %q, TLS %v: %v and %v; want admitted %v", user, header, secure != nil, err091, err10, admitted)
	}
}

func TestAPROXYHeaderCountsOnlyFromANamedAddress(t *testing.T) {
	const remote = "PROXY TCP4 192.0.2.7 192.0.2.1 5 443\r\n"
	const local = "PROXY TCP4 127.0.0.1 127.0.0.1 5 443\r\n"
	for from, named := range map[string]bool{"127.0.0.0/8": true, "192.0.2.1": false} {
		t.Run(from, func(t *testing.T) {
			t.Parallel()
			var client *tls.Config
			n := startChanged(t, func(c *config.Config) {
				client = enableTLS(t, c)
				c.ProxyProtocolFrom = from
			})
			adminCall(t, n, "PUT", "/api/users/app", `{"password":"app","tags":""}`, 201)
			permit(t, n, "app", ".*", ".*", ".*", 201)
			for _, secure := range []*tls.Config{nil, client} {
				wantLogin(t, n, "", secure, "guest", !named)
				wantLogin(t, n, local, secure, "guest", named)
				wantLogin(t, n, remote, secure, "guest", false)
				wantLogin(t, n, remote+local, secure, "guest", false)
				wantLogin(t, n, remote, secure, "app", named)
				rows := n.management.Connections(t.Context())
				if named != slices.ContainsFunc(rows, func(c api.Connection) bool {
					return c.User == "app" && c.PeerHost == "192.0.2.7" && c.Port == 443 && c.SSL == (secure != nil)
				}) {
					t.Errorf("connections: %+v", rows)
				}
			}
		})
	}
}

func TestANodeServesOnlyTLSClientsWithCertificates(t *testing.T) {
	t.Parallel()
	var client *tls.Config
	n := startChanged(t, func(c *config.Config) {
		client = enableTLS(t, c)
		c.AMQP = ""
		c.TLSRequireClientCert = true
	})
	wantLogin(t, n, "", client, "guest", true)
	for _, certificates := range [][]tls.Certificate{nil, enableTLS(t, new(config.Config)).Certificates} {
		other := client.Clone()
		other.Certificates = certificates
		wantLogin(t, n, "", other, "guest", false)
	}
	eventually(t, "the TLS port is advertised", func() bool { return slices.Equal(n.Hosts(), []string{address(n, protocolAMQPS)}) })
	const shovel = `{"value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}`
	talk(t, n, []exchange{
		{"GET", "/health/active", "", 200, ""},
		{"GET", "/api/aliveness-test/%2F", "", 200, ""},
		{"GET", "/api/health/checks/ready-to-serve-clients", "", 200, ""},
		{"GET", "/api/health/checks/protocol-listener/amqps", "", 200, ""},
		{"GET", "/api/health/checks/protocol-listener/amqp", "", 503, ""},
		{"PUT", "/api/parameters/shovel/%2F/s", shovel, 201, ""},
	})
	eventually(t, "the shovel runs", func() bool {
		_, text := ask(t, n, "/api/shovels")
		return strings.Contains(text, `"running"`)
	})
}

func TestTheAdminPortIsServedBelowItsPrefix(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := startChanged(t, func(c *config.Config) { c.AdminPathPrefix = "ops/rabbitmq/" })
		base := "http://" + address(n, protocolHTTP)
		for i, prefix := range []string{"/ops/rabbitmq", ""} {
			talk(t, n, []exchange{
				{"GET", prefix + "/api/overview", "", 200, `"path":"/ops/rabbitmq"`},
				{"PUT", fmt.Sprint(prefix, "/api/queues/%2F/a%2F", i), "{}", 201, ""},
				{"GET", fmt.Sprint(prefix, "/api/queues/%2F/a%2F", i), "", 200, `"name":"a/`},
				{"GET", prefix + "/static/app.js", "", 200, ""},
				{"GET", prefix + "/health/ready", "", 200, ""},
				{"GET", "/ops/rabbitmqapi/overview", "", 404, ""},
			})
			talkAs(t, n, "guest:wrong", []exchange{{"GET", prefix + "/api/overview", "", 401, ""}})
			page, err := nodetest.WebClient().Get(base + prefix)
			wantSuccess(t, err)
			_ = page.Body.Close()
			if page.StatusCode != 200 || page.Request.URL.Path != "/ops/rabbitmq/" {
				t.Errorf("%q leads to %s: %s", prefix, page.Request.URL, page.Status)
			}
			c := settings(t, uint64(2+i))
			c.Join = base + prefix
			ready(t, start(t, c))
		}
	})
}

// bothVersions declares the queue q, and returns a channel, an AMQP 1.0 session and a sender to q.
func bothVersions(t *testing.T, n *Node) (*amqp.Channel, *amqp10.Session, *amqp10.Sender) {
	ch, err := dial(t, n).Channel()
	wantSuccess(t, err)
	_, err = ch.QueueDeclare("q", true, false, false, false, nil)
	wantSuccess(t, err)
	nc, err := nodetest.Connect("tcp", address(n, protocolAMQP))
	wantSuccess(t, err)
	conn, err := amqp10.NewConn(t.Context(), nc, &amqp10.ConnOptions{MaxFrameSize: config.FrameBytesMax})
	wantSuccess(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	s, err := conn.NewSession(t.Context(), nil)
	wantSuccess(t, err)
	sender, err := s.NewSender(t.Context(), "/queues/q", nil)
	wantSuccess(t, err)
	return ch, s, sender
}

func TestClientsGetTheConfiguredTuning(t *testing.T) {
	for _, frame := range []int{4096, config.FrameBytesMax} {
		t.Run(fmt.Sprint(frame), func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				n := startChanged(t, func(c *config.Config) {
					c.HeartbeatSeconds = 600
					c.ChannelMax = 4007
					c.FrameMax = int64(frame)
				})
				c, err := nodetest.DialConfig("amqp://"+address(n, protocolAMQP), amqp.Config{
					ChannelMax: 5000, FrameSize: 2 * frame, Heartbeat: time.Hour,
				})
				wantSuccess(t, err)
				defer c.Close()
				if got := c.Config; got.Heartbeat != 600*time.Second || got.ChannelMax != 4007 || got.FrameSize != frame {
					t.Errorf("negotiated %+v", got)
				}
				_, _, sender := bothVersions(t, n)
				for _, size := range []int{200_000, 700_000, 700_000, 2_500_000} {
					body := strings.Repeat("0123456789", size/10)
					send(t, c, "q", body)
					wantSuccess(t, sender.Send(t.Context(), amqp10.NewMessage([]byte(body)), nil))
					for range 2 {
						if take(t, c, "q") != body {
							t.Errorf("a body of %d bytes has changed", size)
						}
					}
				}
			})
		})
	}
}

// The expected values for AMQP publishers are those of RabbitMQ 4.2.5. Each pair is a message's
// timestamp and its header timestamp_in_ms.
func TestIncomingMessagesGetTimestamps(t *testing.T) {
	for mode, want := range map[string]string{
		"off":       "-/- 5/- -/7 -/- -/- 5/- -/7 -/-",
		"add":       "now/now 5/now now/7 now/now now/now 5/now now/now now/now",
		"overwrite": strings.TrimSpace(strings.Repeat("now/now ", 8)),
	} {
		t.Run(mode, func(t *testing.T) {
			simulate(t, func(t *testing.T) {
				n := startChanged(t, func(c *config.Config) { c.IncomingTimestamps = mode })
				ch, s, sender := bothVersions(t, n)
				began := time.Now()
				var got []string
				for range publishWithOwnTimes(t, n, ch, sender) {
					d, _, err := ch.Get("q", true)
					wantSuccess(t, err)
					header, _ := d.Headers["timestamp_in_ms"].(int64)
					got = append(got, timeName(d.Timestamp.Unix(), began, time.Time.Unix)+"/"+timeName(header, began, time.Time.UnixMilli))
				}
				if strings.Join(got, " ") != want {
					t.Errorf("got %v, want %s", got, want)
				}
				receiver, err := s.NewReceiver(t.Context(), "/queues/q", &amqp10.ReceiverOptions{Credit: 10})
				wantSuccess(t, err)
				for i := range publishWithOwnTimes(t, n, ch, sender) {
					m, err := receiver.Receive(t.Context(), nil)
					wantSuccess(t, err)
					at, _ := m.Annotations["x-opt-rabbitmq-received-time"].(time.Time)
					if (timeName(at.UnixMilli(), began, time.Time.UnixMilli) == "now") != strings.HasSuffix(got[i], "now") {
						t.Errorf("message %d has the annotations %v", i, m.Annotations)
					}
				}
			})
		})
	}
}

// publishWithOwnTimes publishes to q over both AMQP versions and HTTP, and returns the number of
// messages.
func publishWithOwnTimes(t *testing.T, n *Node, ch *amqp.Channel, sender *amqp10.Sender) int {
	own := time.Unix(5, 0)
	headers := map[string]any{"timestamp_in_ms": int64(7)}
	wantSuccess(t, ch.Confirm(false))
	for _, m := range []amqp.Publishing{{}, {Timestamp: own}, {Headers: headers}} {
		confirm, err := ch.PublishWithDeferredConfirm("", "q", false, false, m)
		wantSuccess(t, err)
		confirm.Wait()
	}
	for _, m := range []*amqp10.Message{
		{},
		{},
		{Properties: &amqp10.MessageProperties{CreationTime: &own}},
		{ApplicationProperties: headers},
	} {
		m.Data = [][]byte{{1}}
		wantSuccess(t, sender.Send(t.Context(), m, nil))
	}
	const body = `{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{}}`
	adminCall(t, n, "POST", "/api/exchanges/%2F/amq.default/publish", body, 200)
	return 8
}

// timeName returns "-" for no time, "now" for a time since began, and otherwise the number.
func timeName(value int64, began time.Time, unit func(time.Time) int64) string {
	switch {
	case value <= 0:
		return "-"
	case unit(began) <= value && value <= unit(time.Now()):
		return "now"
	}
	return fmt.Sprint(value)
}
