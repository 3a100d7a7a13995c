package bench

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/oidc"
	"github.com/understudy-mq/understudy/interop/internal/slapd"
)

var entranceFeatures = []feature{{"tls", timeTLS}, {"websocket", timeWebSocket}, {"oauth", timeOAuth}, {"ldap", timeLDAP}}

// entranceClients is the usual number of clients that connect, and stay.
const entranceClients = 90

// entrances is what one broker needs for TLS, WebSocket, OAuth 2 and LDAP.
type entrances struct {
	amqps, webMQTT string
	directory      *slapd.Server // the broker also uses its certificate
	key            oidc.Key
	publicKey      []byte // PEM
}

// person names a user. Each size has its own, so that no login comes from a cache.
func person(size, i int) string { return fmt.Sprint("person", size, "-", i) }

func newEntrances(t *testing.T) *entrances {
	var people []string
	for i := range 10 * amount(entranceClients) {
		people = append(people, slapd.Person(person(1, i), "secret"), slapd.Person(person(10, i), "secret"))
	}
	addresses, key := loopback.Addresses(t, 2), oidc.NewKey("k")
	public, err := x509.MarshalPKIXPublicKey(key.JWK().Key)
	must(t, err)
	public = pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public})
	return &entrances{amqps: addresses[0], webMQTT: addresses[1], directory: slapd.Start(t, people...), key: key, publicKey: public}
}

func (e *entrances) arguments() []string {
	return []string{
		"--amqps", e.amqps, "--tls-cert", e.directory.CA, "--tls-key", e.directory.Key, "--web-mqtt", e.webMQTT,
		"--ldap-servers", e.directory.URL, "--ldap-bind-dn", slapd.BindDN, "--ldap-bind-password-file", e.directory.PasswordFile,
	}
}

func (e *entrances) setRules(t *testing.T, n *harness.Node) {
	for name, rules := range map[string]string{
		"oauth2": fmt.Sprintf(`"resource_server_id":%q,"signing_keys":{"k":%q}`, oidc.Audience, e.publicKey),
		"ldap":   fmt.Sprintf(`"user_dn_pattern":%q,"scopes":["read:*/*"]`, slapd.PersonDN("${username}")),
	} {
		harness.Eventually(t, func(ctx context.Context) error { // a new cluster needs a moment to reach its feature level
			return n.Put(ctx, "/api/global-parameters/"+name, `{"value":{`+rules+`}}`)
		})
	}
}

func (e *entrances) rabbitMQConfig(t *testing.T) (config string, plugins []string) {
	keyFile := filepath.Join(t.TempDir(), "key.pem")
	must(t, os.WriteFile(keyFile, e.publicKey, 0o600))
	port := func(address string) string { return address[strings.LastIndexByte(address, ':')+1:] }
	return strings.Join([]string{
		"listeners.ssl.1 = " + e.amqps, "ssl_options.certfile = " + e.directory.CA, "ssl_options.keyfile = " + e.directory.Key,
		"ssl_options.verify = verify_none", "ssl_options.fail_if_no_peer_cert = false",
		"mqtt.listeners.tcp = none", "web_mqtt.tcp.ip = 127.0.0.1", "web_mqtt.tcp.port = " + port(e.webMQTT),
		"mqtt.durable_queue_type = quorum",
		"auth_backends.1 = internal", "auth_backends.2 = rabbit_auth_backend_oauth2", "auth_backends.3 = ldap",
		"auth_oauth2.resource_server_id = " + oidc.Audience, "auth_oauth2.signing_keys.k = " + keyFile,
		"auth_ldap.servers.1 = 127.0.0.1", "auth_ldap.port = " + port(e.directory.URL),
		"auth_ldap.user_dn_pattern = " + slapd.PersonDN("${username}"), "",
	}, "\n"), []string{"rabbitmq_web_mqtt", "rabbitmq_auth_backend_oauth2", "rabbitmq_auth_backend_ldap"}
}

func timeTLS(x *trial, size int) {
	certificate, err := os.ReadFile(x.entrances.directory.CA)
	must(x.T, err)
	security := &tls.Config{RootCAs: x509.NewCertPool()}
	security.RootCAs.AppendCertsFromPEM(certificate)
	address := "amqps://guest:guest@" + x.entrances.amqps + "/" + x.vhost
	x.repeat("connect with TLS", amount(entranceClients)*size, func(int) { x.channelAt(address, security) })
	n, ch := amount(9000), x.confirming(x.channelAt(address, security))
	x.declare(ch, "q", quorum)
	x.step("publish with TLS", n, func() { x.fill(ch, "q", n) })
}

// timeWebSocket uses MQTT, because the free RabbitMQ has no AMQP over WebSocket.
func timeWebSocket(x *trial, size int) {
	open := func(id string, topics ...string) *mqttClient {
		s := mqttSession{id: id, vhost: x.vhost, receiveMaximum: breadthWindow, webSocket: true}
		c, err := s.open(x.T, x.entrances.webMQTT, topics...)
		must(x.T, err)
		return c
	}
	x.repeat("connect over WebSocket", amount(entranceClients)*size, func(i int) { open(fmt.Sprint(i)) })
	publisher, subscriber := open("publisher"), open("subscriber", "t")
	const burst = 9
	x.repeat("send nine messages over WebSocket", amount(400), func(i int) {
		for k := range burst {
			must(x.T, publisher.publish(i*burst+k, "t", persistent().Body))
		}
		for range burst {
			must(x.T, publisher.awaitPuback())
			_, err := subscriber.receive()
			must(x.T, err)
		}
	})
}

// timeLogins times the first login of different users.
func (x *trial) timeLogins(name string, size int, login func(user string) *url.Userinfo) {
	address, err := url.Parse(x.url + x.vhost)
	must(x.T, err)
	x.repeat(name, amount(entranceClients)*size, func(i int) {
		address.User = login(person(size, i))
		x.channelAt(address.String(), nil)
	})
}

func timeOAuth(x *trial, size int) {
	x.timeLogins("connect with a token", size, func(user string) *url.Userinfo {
		return url.UserPassword(user, x.entrances.key.Sign(oidc.Claims{"sub": user, "scope": oidc.Audience + ".read:*/" + user}))
	})
}

func timeLDAP(x *trial, size int) {
	x.timeLogins("connect with LDAP", size, func(user string) *url.Userinfo { return url.UserPassword(user, "secret") })
}
