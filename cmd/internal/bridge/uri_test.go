package bridge

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// Every option needs a sample here, which must change the parsed URI or be listed as always in
// effect.
func TestEveryURIOptionIsHonouredOrRefused(t *testing.T) {
	samples := map[string]string{
		"auth_mechanism": "amqplain", "heartbeat": "2", "connection_timeout": "500", "channel_max": "7", "frame_max": "8192",
		"sasl": "external", "idle_time_out": "3000", "max_frame_size": "1024", "hostname": "vhost:prod", "container_id": "c",
		"cacertfile": "/ca", "certfile": "/c", "keyfile": "/k&certfile=/c", "server_name_indication": "disable", "verify": "verify_none",
		"depth": "1", "versions": "tlsv1.1,tlsv1.3", "fail_if_no_peer_cert": "true", "customize_hostname_check": "https",
	}
	alwaysInEffect := map[string]bool{"fail_if_no_peer_cert": true, "customize_hostname_check": true}
	for name, o := range uriOptions {
		for _, base := range []string{"amqp://u:p@h", "amqps://u:p@h"} {
			for _, protocol := range []string{amqp091, amqp10} {
				plain, _ := parseURI(base, protocol)
				got, err := parseURI(base+"?"+name+"="+samples[name], protocol)
				applies := (o.scope == scopeTLS && plain.secure) || (o.scope == scope10 && protocol == amqp10) ||
					(o.scope == scope091 && protocol == amqp091)
				switch {
				case applies != (err == nil):
					t.Errorf("%s with %s over %s: %v", base, name, protocol, err)
				case applies && reflect.DeepEqual(got, plain) != alwaysInEffect[name]:
					t.Errorf("%s with %s over %s is parsed as %+v", base, name, protocol, got)
				}
				if _, err := parseURI(base+"?"+name+"=", protocol); err == nil {
					t.Errorf("%s with an empty %s is accepted", base, name)
				}
			}
		}
	}
	for _, query := range []string{
		"colour=red", "password=secret", "secret", "heartbeat=secret", "heartbeat=1&heartbeat=2",
		"a=%secret", "keyfile=/k", "versions=tlsv1.1",
	} {
		if _, err := parseURI("amqps://h?"+query, amqp091); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v", query, err)
		}
	}
}

func TestAShovelsURISelectsTheVhostAndLoginThatRabbitMQWould(t *testing.T) {
	for _, c := range []struct{ protocol, uri, want, wantBeforeLevel3 string }{
		{amqp091, "amqp://u:p@h", "/ u PLAIN", "prod u PLAIN"},
		{amqp091, "amqp://", "/ owner PLAIN", "prod owner PLAIN"},
		{amqp091, "amqp://?heartbeat=3", "/ owner PLAIN", "prod owner PLAIN"},
		{amqp091, "amqp://h/v?auth_mechanism=plain&auth_mechanism=external", "v guest PLAIN", "v guest EXTERNAL"},
		{amqp091, "amqp://h/v?colour=red&cacertfile=/ca", "refused", "v guest PLAIN"},
		{local, "amqp://", "/ owner PLAIN", "prod owner PLAIN"},
		{amqp10, "amqp://", "vhost:/ owner PLAIN", "vhost:prod owner PLAIN"},
		{amqp10, "amqp://h", "h guest ANONYMOUS", "h guest PLAIN"},
		{amqp10, "amqp://u:p@h?hostname=vhost:v", "vhost:v u PLAIN", "h u PLAIN"},
		{amqp10, "amqp://u:p@h/w?hostname=vhost:v", "refused", "vhost:w u PLAIN"},
		{amqp10, "amqp://u:p@h?hostname=other&sasl=anon", "other u ANONYMOUS", "h u PLAIN"},
		{amqp10, "amqp://u:p@h/v?sasl=external", "vhost:v u EXTERNAL", "vhost:v u PLAIN"},
		{amqp10, "amqp://h?sasl=none", "h guest ANONYMOUS", "h guest ANONYMOUS"},
	} {
		for revision, want := range []string{c.wantBeforeLevel3, c.want} {
			b := Bridge{Vhost: "prod", Component: ComponentShovel, Revision: uint64(revision), Value: fmt.Sprintf(
				`{"src-uri":"amqp:///s","src-queue":"q","dest-protocol":%q,"dest-uri":[%q],"dest-queue":"q","dest-address":"q"}`, c.protocol, c.uri)}
			got := "refused"
			if s, err := readShovel("s", []byte(b.CurrentValue())); err == nil {
				p := s.destination.places[0]
				vhost := p.vhostOr(b.Vhost)
				if c.protocol == amqp10 {
					vhost = p.openHostname(b.Vhost)
				}
				user, _ := p.login("owner")
				got = vhost + " " + user + " " + p.mechanism()
			}
			if got != want {
				t.Errorf("%s %s of revision %d: %s, want %s", c.protocol, c.uri, revision, got, want)
			}
		}
	}
}

func TestThePasswordOptionIsRedacted(t *testing.T) {
	got := string(Redacted([]byte(`["amqps://h:5671?password=se@cret","amqps://u:secret@h?depth=1&PASSWORD=secret"]`)))
	if strings.Contains(got, "cret") || strings.Count(got, "***") != 3 {
		t.Error(got)
	}
}

func TestAnErrorDoesNotRevealWhetherAFileExists(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "text"), []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, option := range []string{"cacertfile", "certfile"} {
		texts := map[string]bool{}
		for _, name := range []string{"text", "missing", "."} {
			p, _ := parseURI("amqps://h?"+option+"="+filepath.Join(dir, name), amqp091)
			_, err := p.tls()
			texts[fmt.Sprint(err)] = true
		}
		if len(texts) != 1 || texts["<nil>"] {
			t.Errorf("%s: %v", option, texts)
		}
	}
}

func TestTLSOptionsDecideTheHandshake(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler()) // its certificate is for example.com and 127.0.0.1
	server.TLS = &tls.Config{MaxVersion: tls.VersionTLS12}
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for query, works := range map[string]bool{
		"cacertfile=" + ca: false, // the host is broker.invalid
		"cacertfile=" + ca + "&server_name_indication=example.com":              true,
		"cacertfile=" + ca + "&server_name_indication=disable":                  true,
		"cacertfile=" + ca + "&server_name_indication=disable&depth=0":          true,
		"cacertfile=" + ca + "&server_name_indication=disable&versions=tlsv1.3": false,
		"server_name_indication=disable":                                        false,
		"server_name_indication=example.com":                                    false,
		"verify=verify_none":                                                    true,
	} {
		p, err := parseURI("amqps://broker.invalid?"+query, amqp091)
		if err != nil {
			t.Fatal(err)
		}
		config, err := p.tls()
		if err != nil {
			t.Fatal(err)
		}
		nc, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		if err := tls.Client(nc, config).HandshakeContext(t.Context()); works != (err == nil) {
			t.Errorf("%s: %v", query, err)
		}
		_ = nc.Close()
	}
}
