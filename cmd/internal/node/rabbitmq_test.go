package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/pflag"

	"github.com/understudy-mq/understudy/cmd/internal/cluster/startup"
	"github.com/understudy-mq/understudy/cmd/internal/config"
	"github.com/understudy-mq/understudy/cmd/internal/config/rabbitkeys"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs/certstest"
	"github.com/understudy-mq/understudy/cmd/internal/host/datadir"
	"github.com/understudy-mq/understudy/cmd/internal/testing/nodetest"
)

// switched returns the settings for a rabbitmq.conf, with the directory and the ports of base. The
// text may refer to a file with the definitions as $(DEFINITIONS).
func switched(t *testing.T, base config.Config, conf, definitions string, environ ...string) config.Config {
	t.Helper()
	dir := t.TempDir()
	succeed(t, os.WriteFile(filepath.Join(dir, "rabbitmq.conf"), []byte(conf), 0o600))
	succeed(t, os.WriteFile(filepath.Join(dir, "d.json"), []byte(definitions), 0o600))
	s, err := config.Load(pflag.NewFlagSet("", pflag.ContinueOnError), dir, append(environ, "DEFINITIONS="+filepath.Join(dir, "d.json")))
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

// aloneOfThree returns a node that should have two peers, and ignores that it cannot find them.
func aloneOfThree(t *testing.T) *Node {
	const conf = "cluster_formation.peer_discovery_backend = etcd\ncluster_formation.target_cluster_size_hint = 3"
	c := switched(t, settings(t, 1), conf, "", "RABBITMQ_ERLANG_COOKIE=c")
	if _, err := Start(t.Context(), options(t, c)); !strings.Contains(fmt.Sprint(err), "if you ignore it, each node runs as a separate") {
		t.Fatalf("the refusal does not state the consequence: %v", err)
	}
	c = switched(t, c, conf, "", "RABBITMQ_ERLANG_COOKIE=c", "UNDERSTUDY_RABBITMQ_IGNORE=cluster_formation")
	return startWith(t, options(t, c))
}

func TestAListOfNodesKeepsTheDefaultPortInTheDataOfAnOlderVersion(t *testing.T) {
	t.Parallel()
	c := switched(t, settings(t, 1), "cluster_formation.classic_config.nodes.1 = rabbit@b", "",
		"RABBITMQ_NODENAME=rabbit@a", "RABBITMQ_DIST_PORT=35672", "RABBITMQ_ERLANG_COOKIE=c")
	c.Peer = ":35672"
	succeed(t, os.MkdirAll(c.Data, 0o700))
	succeed(t, os.WriteFile(filepath.Join(c.Data, datadir.IdentityFile), []byte(`{"format":1,"node_id":2,"groups":1}`), 0o600))
	o := options(t, c)
	dir, err := datadir.Open(nil, c.Data, o.program())
	succeed(t, err)
	n := newNode(o, dir)
	succeed(t, errors.Join(n.decide(), n.close(t.Context())))
	if n.plan.Peer != ":25672" || fmt.Sprint(n.plan.Members) != "map[2:a:25672]" {
		t.Errorf("the node listens on %s, as the member %v", n.plan.Peer, n.plan.Members)
	}
}

func TestAnIgnoredBlockerStaysAProblemOnlyIfItChangesWhereDataGoes(t *testing.T) {
	t.Parallel()
	const conf = "cluster_formation.peer_discovery_backend = etcd\nproxy_protocol = true"
	n := serving(t, switched(t, settings(t, 1), conf, "", "UNDERSTUDY_RABBITMQ_IGNORE=cluster_formation,proxy_protocol"))
	problems := fmt.Sprint(n.management.Health.Status(t.Context()).Problems)
	if !strings.Contains(problems, "It is ignored, so each node runs as a separate") || strings.Contains(problems, "proxy_protocol") {
		t.Errorf("the problems are %s", problems)
	}
}

func TestRabbitMQsDefinitionsDecideWhichUsersExist(t *testing.T) {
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

func TestBitnamisFurtherVhostsAreOpenToTheDefaultUser(t *testing.T) {
	t.Parallel()
	c := switched(t, settings(t, 1), "", "")
	c.RabbitMQ.Translated.UserVhosts = []string{"/", "shop"}
	if status, text := request(t, serving(t, c), "guest:guest", "GET", "/api/permissions/shop/guest", ""); status != 200 {
		t.Errorf("%d %s", status, text)
	}
}

func TestOnlyANewSingleNodeWithRabbitMQsConfigurationUsesTheConfirmedClass(t *testing.T) {
	t.Parallel()
	wantClass := func(name string, c config.Config, class string) {
		n := serving(t, c)
		defer stop(t, n)
		_, rules := request(t, n, "guest:guest", "GET", "/api/global-parameters", "")
		if strings.Contains(rules, "confirmed") != (class == "confirmed") {
			t.Errorf("%s must have the class %s, and has the parameters %s", name, class, rules)
		}
		awaitInResponse(t, address(n, protocolHTTP)+"/api/vhosts/%2F", `"class":"`+class+`"`)
	}
	first, second := settings(t, 1), settings(t, 1)
	wantClass("a new node", switched(t, first, "heartbeat = 30", ""), "confirmed")
	wantClass("that node without the configuration", first, "confirmed")
	wantClass("a node without the configuration", second, "durable")
	wantClass("that node with the configuration", switched(t, second, "heartbeat = 30", ""), "durable")

	withRules := switched(t, settings(t, 1), "heartbeat = 30", "")
	withRules.LoadDefinitions = filepath.Join(t.TempDir(), "rules.json")
	rules := `{"global_parameters":[{"name":"placement","value":{"default":{"sync":"disk"}}}]}`
	succeed(t, os.WriteFile(withRules.LoadDefinitions, []byte(rules), 0o600))
	wantClass("a node with its own rules", withRules, "durable")

	members := switched(t, settings(t, 1), "heartbeat = 30", "")
	members.Cluster = "1=" + members.Peer + ",2=127.0.0.1:1"
	plan := startup.Decide(members.Start(), startup.Directory{}, startup.Answers{})
	if l := (loader{cfg: &members, plan: &plan}); l.replacesSingleRabbitMQ() {
		t.Error("a member of a cluster gets the confirmed class")
	}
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

func TestRabbitMQsTLSVersionsLimitTheAdminPortDuringARejoin(t *testing.T) {
	t.Parallel()
	ca := certstest.New(t)
	files, _ := ca.Issue("server")
	cfg := config.Config{Admin: "127.0.0.1:0", AdminTLSCert: files.Cert, AdminTLSKey: files.Key}
	cfg.RabbitMQ.Translated = &rabbitkeys.Result{OnlyTLS13: []string{"admin-tls-cert"}}
	p := &waitingPort{o: &Options{Config: cfg, Logger: slog.New(slog.DiscardHandler)}}
	secure, err := p.adminTLS()
	succeed(t, err)
	l, err := net.Listen("tcp", cfg.Admin)
	succeed(t, err)
	defer p.serve(l, &p.handler, secure)()
	for version, want := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
		c, err := tls.Dial("tcp", l.Addr().String(), &tls.Config{RootCAs: ca.Pool(), ServerName: "localhost", MaxVersion: version})
		if err == nil {
			_ = c.Close()
		}
		if (err == nil) != want {
			t.Errorf("%s: %v", tls.VersionName(version), err)
		}
	}
}

func TestRabbitMQsDepthLimitsAClientsCertificateChain(t *testing.T) {
	t.Parallel()
	var files config.Config
	client := enableTLS(t, &files)
	n := serving(t, switched(t, settings(t, 1), fmt.Sprintf(`
		listeners.ssl.1 = 127.0.0.1:0
		ssl_options.certfile = %s
		ssl_options.keyfile = %s
		ssl_options.cacertfile = %s
		ssl_options.verify = verify_peer
		ssl_options.fail_if_no_peer_cert = true
		ssl_options.depth = 0`, files.TLSCert, files.TLSKey, files.TLSCA), ""))
	wantLogin(t, n, "", client, "guest", true)
	anonymous := client.Clone()
	anonymous.Certificates = nil
	wantLogin(t, n, "", anonymous, "guest", false)
	server, err := n.clientTLS.GetConfigForClient(nil)
	succeed(t, err)
	if server.VerifyConnection(tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{}, {}, {}}}}) == nil {
		t.Error("a certificate from an intermediate CA is accepted")
	}
}

func TestRabbitMQsArgumentsAndKeysReachClients(t *testing.T) {
	t.Parallel()
	n := serving(t, switched(t, settings(t, 1), `
		message_interceptors.incoming.set_header_timestamp.overwrite = true
		management.path_prefix = /rabbitmq
		prometheus.tcp.ip = 127.0.0.1
		prometheus.tcp.port = 0
		prometheus.return_per_object_metrics = true`, "",
		"RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS=-rabbit heartbeat 600 channel_max 4007 consumer_timeout 36000000"))
	c, err := nodetest.DialConfig("amqp://"+address(n, protocolAMQP), amqp.Config{ChannelMax: 5000, Heartbeat: time.Hour})
	succeed(t, err)
	defer c.Close()
	if c.Config.Heartbeat != 600*time.Second || c.Config.ChannelMax != 4007 {
		t.Errorf("negotiated %+v", c.Config)
	}
	send(t, c, "q", "body")
	ch, err := c.Channel()
	succeed(t, err)
	deliveries, err := ch.Consume("q", "", false, false, false, false, nil)
	succeed(t, err)
	if d := <-deliveries; d.Timestamp.IsZero() || d.Headers["timestamp_in_ms"] == nil {
		t.Errorf("the message has no time of arrival: %+v", d)
	}
	awaitInResponse(t, address(n, protocolHTTP)+"/rabbitmq/api/consumers", `"consumer_timeout":36000000`)
	awaitInResponse(t, address(n, protocolPrometheus)+"/metrics", `queue="q"`)
}

// awaitInResponse waits until guest gets a text from HOST:PORT/PATH.
func awaitInResponse(t *testing.T, target, text string) {
	t.Helper()
	eventually(t, target+" has "+text, func() bool {
		response, err := nodetest.WebClient().Get("http://guest:guest@" + target)
		succeed(t, err)
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		return err == nil && strings.Contains(string(body), text)
	})
}

func TestRabbitMQsKeysSelectTheHTTPBackendBehindABalancer(t *testing.T) {
	t.Parallel()
	var logins atomic.Int64
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		decision := "deny"
		if r.PostFormValue("password") == "app" {
			logins.Add(1)
			decision = "allow"
		} else if r.PostFormValue("ip") == "192.0.2.7" {
			decision = "allow"
		}
		_, _ = io.WriteString(w, decision)
	}))
	t.Cleanup(service.Close)
	n := serving(t, switched(t, settings(t, 1), `
		proxy_protocol = true
		auth_backends.1 = cache
		auth_cache.cached_backend = http
		auth_cache.cache_ttl = 3600000
		auth_http.http_method = post
		auth_http.request_timeout = 60000
		auth_http.user_path = $(SERVICE)/user
		auth_http.vhost_path = $(SERVICE)/vhost
		auth_http.resource_path = $(SERVICE)/resource`, "", "SERVICE="+service.URL, "UNDERSTUDY_PROXY_PROTOCOL_FROM=127.0.0.0/8"))
	wantLogin(t, n, "PROXY TCP4 192.0.2.7 192.0.2.1 5 443\r\n", nil, "app", true)
	wantLogin(t, n, "PROXY TCP4 127.0.0.1 127.0.0.1 5 443\r\n", nil, "guest", false)
	if logins.Load() != 1 {
		t.Errorf("the service has checked the cached password %d times", logins.Load())
	}
}

func TestAnImportedQueueDropsAndCountsDuplicatesOrIsReported(t *testing.T) {
	simulate(t, func(t *testing.T) {
		n := serving(t, settings(t, 1))
		const queue = `{"queues":[{"name":"q","vhost":"/","durable":true,"arguments":{"x-message-deduplication":%s}}]}`
		for value, why := range map[string]string{`"yes"`: "neither true nor false", `true,"x-queue-type":"stream"`: "a stream does not"} {
			administer(t, n, "POST", "/api/definitions", fmt.Sprintf(queue, value))
			awaitInResponse(t, address(n, protocolHTTP)+"/api/problems", why)
			administer(t, n, "DELETE", "/api/queues/%2F/q", "")
		}
		administer(t, n, "POST", "/api/definitions", fmt.Sprintf(queue, "true"))
		for range 3 {
			administer(t, n, "POST", "/api/exchanges/%2F/amq.default/publish",
				`{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{"headers":{"x-deduplication-header":"k"}}}`)
		}
		awaitInResponse(t, address(n, protocolHTTP)+"/api/queues/%2F/q", `"messages":1,`)
		awaitInResponse(t, address(n, protocolHTTP)+"/metrics", "\nunderstudy_messages_deduplicated_total 2\n")
	})
}
