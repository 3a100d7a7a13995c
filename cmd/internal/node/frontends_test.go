package node

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// frontEnd is a listener for MQTT, STOMP or WebSocket of a node in simulated time.
type frontEnd struct {
	api.ClientPort
	t      *testing.T
	node   *Node
	secure *tls.Config // has the certificate of the user device
}

// onEveryTransport starts a node with all listeners, and runs a test for each listener whose name
// contains part. The users app and device have the password secret and may use the vhosts / and
// iot.
func onEveryTransport(t *testing.T, part string, change func(*config.Config), test func(frontEnd)) {
	nodetest.Simulate(t, func(t *testing.T) {
		authority := certstest.New(t)
		server, _ := authority.Issue("server")
		device, _ := authority.Issue("device")
		pair, err := tls.LoadX509KeyPair(device.Cert, device.Key)
		if err != nil {
			t.Fatal(err)
		}
		c := settings(t, 1)
		for _, listener := range []*string{&c.MQTT, &c.MQTTS, &c.WebMQTT, &c.WebMQTTS, &c.STOMP, &c.STOMPS, &c.WebSTOMP, &c.WebSTOMPS} {
			*listener = c.AMQP
		}
		c.TLSCert = server.Cert
		c.TLSKey = server.Key
		c.TLSCA = server.CA
		c.TLSLoginFrom = "common_name"
		change(&c)
		n := start(t, c)
		ready(t, n)
		nodetest.Call(t, n, "PUT", "/api/vhosts/iot", "{}", 201)
		nodetest.Call(t, n, "PUT", "/api/exchanges/iot/events", `{"type":"topic"}`, 201)
		for _, user := range []string{"app", "device", "a:b"} {
			nodetest.NewUser(t, n, user, ".*", "^$", ".*")
			nodetest.Call(t, n, "PUT", "/api/permissions/iot/"+user, `{"configure":".*","write":".*","read":".*"}`, 201)
		}
		for _, p := range api.ClientPorts {
			if p.Setting != "amqp" && c.Address(p) != "" && strings.Contains(p.Name, part) {
				test(frontEnd{
					p, t, n, &tls.Config{RootCAs: authority.Pool(), ServerName: "localhost", Certificates: []tls.Certificate{pair}},
				})
			}
		}
	})
}

// rawClient sends and receives the bytes of MQTT or STOMP.
type rawClient struct {
	frontEnd
	nc net.Conn
}

// closedMark follows the bytes that a rawClient has received, if the node has closed the
// connection.
const closedMark = "<closed>"

func (f frontEnd) dialFrom(origin string) (rawClient, error) {
	nc, err := nodetest.Connect("tcp", address(f.node, f.Name))
	if err != nil {
		return rawClient{}, err
	}
	f.t.Cleanup(func() { _ = nc.Close() })
	if f.node.cfg.ProxyProtocolFrom != "" {
		_, err = io.WriteString(nc, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 1884\r\n")
	}
	if f.TLS {
		nc = tls.Client(nc, f.secure)
	}
	if f.WebSocket {
		path := map[string]string{"mqtt": f.node.cfg.WebMQTTPath, "stomp": f.node.cfg.WebSTOMPPath}[f.Protocol]
		dialer := ws.Dialer{Protocols: []string{"mqtt", "v12.stomp"}, Header: ws.HandshakeHeaderHTTP(http.Header{"Origin": {origin}})}
		_, _, err = dialer.Upgrade(nc, &url.URL{Host: "localhost", Path: path})
	}
	return rawClient{f, nc}, err
}

func (f frontEnd) dial() rawClient {
	f.t.Helper()
	c, err := f.dialFrom("http://localhost")
	if err != nil {
		f.t.Fatalf("%s: %v", f.Name, err)
	}
	return c
}

// send writes text, and checks the input of the next second; see expect.
func (c rawClient) send(text string, want ...string) rawClient {
	c.t.Helper()
	c.expect(c.answerTo(text), want...)
	return c
}

func (c rawClient) answerTo(text string) string {
	b := []byte(text)
	if c.WebSocket {
		b = ws.MustCompileFrame(ws.MaskFrame(ws.NewBinaryFrame(b)))
	}
	if text != "" {
		_, _ = c.nc.Write(b) // the read notices a closed connection
	}
	_ = c.nc.SetReadDeadline(time.Now().Add(time.Second))
	got, err := io.ReadAll(c.nc)
	if !errors.Is(err, os.ErrDeadlineExceeded) || (c.WebSocket && strings.Contains(string(got), "\x88\x02\x03\xe8")) {
		_ = c.nc.Close()
		return string(got) + closedMark
	}
	return string(got)
}

func (c rawClient) hangUp() {
	_ = c.nc.Close()
	time.Sleep(100 * time.Millisecond)
}

// expect checks that got contains each of the texts, or lacks it if the text begins with "!".
func (f frontEnd) expect(got string, want ...string) {
	f.t.Helper()
	for _, text := range want {
		if part, absent := strings.CutPrefix(text, "!"); strings.Contains(got, part) == absent {
			f.t.Errorf("%s: want %q, got %.1000q", f.Name, text, got)
		}
	}
}

func (f frontEnd) shows(path string, want ...string) {
	f.t.Helper()
	_, body := nodetest.Ask(f.t, f.node, path)
	f.expect(body, want...)
}

func mqttPacket(kind byte, body string) string {
	return string(binary.AppendUvarint([]byte{kind}, uint64(len(body)))) + body
}

func mqttText(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }

// login returns a CONNECT, without credentials if user is empty. That of MQTT has version 5.0, and
// asks for a new session that never expires.
func (f frontEnd) login(user string) string {
	flags := "\x02"
	var fields, headers string
	if user != "" {
		flags = "\xc2"
		fields = mqttText(user) + mqttText("secret")
		headers = "login:" + user + "\npasscode:secret\n"
	}
	if f.Protocol == "stomp" {
		return "CONNECT\naccept-version:1.2\n" + headers + "\n\x00"
	}
	return mqttPacket(0x10, mqttText("MQTT")+"\x05"+flags+"\x00\x00\x05\x11\xff\xff\xff\xff"+mqttText(f.Setting+user)+fields)
}

func TestEveryListenerHasItsClientsListedCountedAndClosed(t *testing.T) {
	published := map[string]int{}
	onEveryTransport(t, "", func(*config.Config) {}, func(f frontEnd) {
		name := "MQTT 5-0"
		label := "mqtt50"
		publish := mqttPacket(0x30, mqttText("t")+"\x00body")
		if f.Protocol == "stomp" {
			name = "STOMP 1.2"
			label = "stomp"
			publish = "SEND\ndestination:/topic/t\n\nbody\x00"
		}
		if f.WebSocket {
			name = "Web " + name
		}
		c := f.dial().send(f.login("")).send(publish, "!"+closedMark)
		published[label]++
		f.shows("/api/connections", `"protocol":"`+name+`"`, `"user":"guest"`, `"client_id":"`, fmt.Sprint(`"ssl":`, f.TLS))
		f.shows("/api/health/checks/protocol-listener/"+f.Setting, `"ok"`)
		f.shows("/api/nodes", f.Plugin)
		f.shows("/metrics",
			fmt.Sprintf("rabbitmq_global_messages_received_total{protocol=%q} %d\n", label, published[label]),
			fmt.Sprintf("rabbitmq_auth_attempts_total{protocol=%q} %d\n", f.Protocol, published[label]))
		f.node.clients.CloseAll("maintenance")
		c.send("", "maintenance", closedMark)
	})
}

func TestEveryListenerTakesPROXYHeadersAndSharesTheConnectionLimit(t *testing.T) {
	onEveryTransport(t, "", func(c *config.Config) {
		c.ProxyProtocolFrom = "0.0.0.0/0"
		c.ConnectionsMax = 1
	}, func(f frontEnd) {
		f.dial().send(f.login(""), closedMark).hangUp() // guest is not local
		c := f.dial().send(f.login("app"), "!"+closedMark)
		f.shows("/api/connections", "192.0.2.1:1000")
		other := f
		other.ClientPort, _ = api.ClientPortOf("amqp")
		other.dial().send("", closedMark)
		c.hangUp()
	})
}

func TestEveryListenerAppliesTheSettingsForLogins(t *testing.T) {
	onEveryTransport(t, "", func(c *config.Config) {
		c.MQTTAnonymousUser = "none"
		c.STOMPAnonymousUser = "none"
		c.MQTTCertLogin = true
		c.STOMPCertLogin = true
		c.MQTTLoginTimeout = 1.5
		c.STOMPLoginTimeout = 1.5
	}, func(f frontEnd) {
		f.dial().send("", "!"+closedMark).send("", closedMark)
		if f.TLS {
			c := f.dial().send(f.login(""))
			f.shows("/api/connections", `"user":"device"`)
			c.hangUp()
		}
		f.secure.Certificates = nil
		f.dial().send(f.login(""), closedMark)
	})
}

func TestWebSocketListenersApplyTheirSettings(t *testing.T) {
	onEveryTransport(t, "web", func(c *config.Config) {
		c.WebMQTTPath = "/mqtt"
		c.WebSTOMPPath = "/"
		c.WebSTOMPFrames = "binary"
		c.WebOrigins = "https://App.example:443/"
		c.TLSRequireClientCert = true
		c.WebTLSCert = c.TLSCert
		c.WebTLSKey = c.TLSKey
	}, func(f frontEnd) {
		f.secure.Certificates = nil
		_, err := f.dialFrom("https://other.example")
		f.expect(fmt.Sprint(err), "403")
		c, err := f.dialFrom("https://app.example")
		if got := c.answerTo(f.login("")); err != nil || !strings.HasPrefix(got, "\x82") {
			f.t.Errorf("%s: %q, %v; want a binary message", f.Name, got, err)
		}
		c.hangUp()
	})
}

func TestMQTTSettingsApplyOnEveryTransport(t *testing.T) {
	onEveryTransport(t, "mqtt", func(c *config.Config) {
		c.MQTTAnonymousUser = "app"
		c.MQTTAnonymousPass = "secret"
		c.MQTTVhost = "iot"
		c.MQTTExchange = "events"
		c.MQTTPrefetch = 1
		c.MQTTQueueType = "quorum"
		c.MQTTSessionExpiryMax = 1 << 20 // more than session-expiry-max
		c.MQTTTopicAliasMax = 3
		c.MQTTConnectBytesMax = 100
		c.MQTTPacketBytesMax = 200
		c.MQTTIgnoreColons = true
	}, func(f frontEnd) {
		c := f.dial().send(f.login(""), "\x11\x00\x10\x00\x00", "\x22\x00\x03", "\x27\x00\x00\x00\xc8")
		c.send(mqttPacket(0x82, "\x00\x01\x00"+mqttText("t")+"\x01"))
		queue := "/api/queues/iot/mqtt-subscription-" + f.Setting + "qos1"
		f.shows(queue, `"type":"quorum"`)
		f.shows(queue+"/bindings", `"source":"events"`)
		c.send(mqttPacket(0x32, mqttText("t")+"\x00\x01\x00first"+strings.Repeat(".", 150)), "first")
		c.send(mqttPacket(0x32, mqttText("t")+"\x00\x02\x00second"), "!second", "!"+closedMark)
		c.send(mqttPacket(0x30, mqttText("t")+"\x00"+strings.Repeat(".", 200)), closedMark)
		f.dial().send(f.login("a:b"), "!"+closedMark).hangUp()
		f.dial().send("\x10\x7f", closedMark)
	})
}

func TestGlobalParametersChooseTheVhostOfMQTTClients(t *testing.T) {
	onEveryTransport(t, "mqtt", func(c *config.Config) {
		c.MQTTVhost = "missing"
		c.MQTTCertLogin = true
		c.MQTTKeepUnauthorized = true
	}, func(f frontEnd) {
		set := func(name, value string) {
			nodetest.Request(f.t, f.node, "guest:guest", "PUT", "/api/global-parameters/"+name, `{"value":`+value+`}`)
		}
		_, port, _ := net.SplitHostPort(address(f.node, f.Name))
		set("mqtt_port_to_vhost_mapping", `{"`+port+`":"/"}`)
		set("mqtt_default_vhosts", `{"device":"iot"}`)
		c := f.dial().send(f.login("app")).send(mqttPacket(0x32, mqttText("t")+"\x00\x01\x00"), "\x00\x01\x87", "!"+closedMark)
		f.shows("/api/connections", `"vhost":"/"`)
		c.hangUp()
		if f.TLS {
			c = f.dial().send(f.login(""))
			f.shows("/api/connections", `"vhost":"iot"`)
			c.hangUp()
		}
	})
}

func TestSTOMPSettingsApplyOnEveryTransport(t *testing.T) {
	onEveryTransport(t, "stomp", func(c *config.Config) {
		c.STOMPAnonymousUser = "app"
		c.STOMPAnonymousPass = "secret"
		c.STOMPVhost = "iot"
		c.STOMPTopicExchange = "events"
		c.STOMPNackRequeue = false
		c.STOMPImplicitConnect = true
		c.STOMPHideServerInfo = true
		c.STOMPTrailingLF = false
		c.STOMPFrameBytesMax = 300
	}, func(f frontEnd) {
		const publish = "SEND\ndestination:/exchange/events/t\n\n"
		c := f.dial().send(f.login(""), "CONNECTED", "!server:", "!\x00\n")
		c.send("SUBSCRIBE\nid:1\ndestination:/topic/t\nack:client\n\n\x00")
		f.dial().send(publish+"body\x00", "!"+closedMark).hangUp()
		message := c.answerTo("")
		f.expect(message, "body")
		if f.WebSocket && !strings.HasPrefix(message, "\x81") {
			f.t.Errorf("%s: %q is not a text message", f.Name, message)
		}
		_, id, _ := strings.Cut(message, "\nack:")
		id, _, _ = strings.Cut(id, "\n")
		c.send("NACK\nid:"+id+"\nreceipt:r\n\n\x00", "RECEIPT", "!body")
		c.send(publish+strings.Repeat(".", 300)+"\x00", "ERROR", closedMark)
	})
}
