package node

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// switched returns the settings for a rabbitmq.conf, with the directory and the ports of base. The
// text may refer to a file with the definitions as $(DEFINITIONS).
func switched(t *testing.T, base config.Config, conf, definitions string) config.Config {
	t.Helper()
	dir := t.TempDir()
	succeed(t, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte(conf), 0o600))
	succeed(t, os.WriteFile(filepath.Join(dir, "d.json"), []byte(definitions), 0o600))
	s, err := config.Load(pflag.NewFlagSet("", pflag.ContinueOnError), dir, []string{"DEFINITIONS=" + filepath.Join(dir, "d.json")})
	succeed(t, err)
	s.Data = base.Data
	s.Groups = base.Groups
	s.AMQP = base.AMQP
	s.Admin = base.Admin
	s.Peer = base.Peer
	return s.Config
}

// restartedWithABlocker checks that a blocker stops a new node, and returns a node with data that
// has started despite it.
func restartedWithABlocker(t *testing.T) *Node {
	base := settings(t, 1)
	c := switched(t, base, "proxy_protocol = true", "")
	for range 2 { // a refused start must leave the directory new
		if _, err := Start(t.Context(), options(t, c)); !strings.Contains(fmt.Sprint(err), "rabbitmq.conf, line 1) cannot be honoured") {
			t.Fatalf("the first start: %v", err)
		}
	}
	stop(t, serving(t, base))
	return serving(t, c)
}

func TestRabbitMQsDefinitionsDecideWhoLogsIn(t *testing.T) {
	t.Parallel()
	const shop = `{"vhosts":[{"name":"shop"}],"users":[{"name":"NAME","password":"p","tags":""}],
		"permissions":[{"user":"NAME","vhost":"shop","configure":".*","write":".*","read":".*"}]}`
	for definitions, logins := range map[string]map[string]bool{
		strings.ReplaceAll(shop, "NAME", "app"):                   {"app:p@/shop": true, "guest:guest@/": false},
		strings.ReplaceAll(shop, "NAME", "guest"):                 {"guest:p@/shop": true, "guest:p@/": false},
		`{"exchanges":[{"name":"","vhost":"/","type":"direct"}]}`: {"guest:guest@/": false},
	} {
		n := serving(t, switched(t, settings(t, 1), "management.load_definitions = $(DEFINITIONS)", definitions))
		for login, want := range logins {
			c, err := nodetest.DialConfig("amqp://"+strings.Replace(login, "@", "@"+address(n, protocolAMQP), 1), amqp.Config{})
			if err == nil {
				_ = c.Close()
			}
			if (err == nil) != want {
				t.Errorf("%s with %s: %v", login, definitions, err)
			}
		}
		if count := n.accounts.Registry().Count(); count != 1 {
			t.Errorf("%d users with %s", count, definitions)
		}
	}
}

func TestRabbitMQsDefaultsReachANewCluster(t *testing.T) {
	t.Parallel()
	n := serving(t, switched(t, settings(t, 1), `
		default_user_tags.administrator = true
		default_user_tags.ops = true
		default_permissions.write = ^mine
		default_queue_type = quorum
		cluster_name = north
		connection_max = 7
		vm_memory_high_watermark.absolute = 9GB
		listeners.tcp.1 = 5672
		listeners.tcp.2 = 127.0.0.1:0`, ""))
	administer(t, n, "PUT", "/api/vhosts/later", "{}")
	for path, want := range map[string]string{
		"whoami":       `["administrator","ops"]`,
		"permissions":  `"write":"^mine"`,
		"vhosts/%2F":   `"default_queue_type":"quorum"`,
		"vhosts/later": `"default_queue_type":"quorum"`,
		"overview":     `"cluster_name":"north"`,
		"nodes":        `"mem_limit":9000000000`,
	} {
		if _, text := request(t, n, "guest:guest", "GET", "/api/"+path, ""); !strings.Contains(text, want) {
			t.Errorf("%s has no %s: %s", path, want, text)
		}
	}
	if n.ClientsMax() != 7 {
		t.Errorf("%d clients may connect", n.ClientsMax())
	}
	c, err := nodetest.DialConfig("amqp://guest:guest@"+n.listeners[len(n.listeners)-1].Addr().String(), amqp.Config{})
	succeed(t, err)
	succeed(t, c.Close())
}

func TestRabbitMQsTLSVersionsLimitAListener(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	files, _ := ca.Issue("server")
	conf := "listeners.ssl.1 = 127.0.0.1:0\nssl_options.versions.1 = tlsv1.3\nssl_options.certfile = %s\nssl_options.keyfile = %s"
	n := serving(t, switched(t, settings(t, 1), fmt.Sprintf(conf, files.Cert, files.Key), ""))
	for version, want := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
		c, err := tls.Dial("tcp", address(n, protocolAMQPS), &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", MaxVersion: version})
		if err == nil {
			_ = c.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
	}
}
