package rabbitkeys

import (
	"cmp"
	"math"
	"net"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// address returns a listen address for RabbitMQ's host and port.
func address(host, port string) string {
	host = strings.Trim(host, "[]")
	if host == "auto" || net.ParseIP(host).IsUnspecified() {
		host = "" // one socket serves IPv4 and IPv6
	}
	return net.JoinHostPort(host, port)
}

// addExtra adds a listener to the setting extra-listeners.
func (t *translator) addExtra(protocol, address string, from entry) {
	t.set("extra-listeners", strings.TrimPrefix(t.Settings["extra-listeners"].Text+","+protocol+"://"+address, ","), from)
}

func (t *translator) amqpListeners() {
	if !t.listenerList("amqp", "listeners.tcp") {
		host := t.get("RABBITMQ_NODE_IP_ADDRESS")
		port := t.get("RABBITMQ_NODE_PORT")
		t.set("amqp", address(host.Value, cmp.Or(port.Value, "5672")), cmp.Or(port, host))
	}
	t.listenerList("amqps", "listeners.ssl")
	t.proxyProtocol("proxy_protocol")
}

func (t *translator) proxyProtocol(key string) {
	if e := t.get(key); t.isOn(e) && t.Own["proxy-protocol-from"] == "" {
		t.report(blocker, e, "PROXY headers are accepted only from known addresses: set proxy-protocol-from to those of the load balancers")
	}
}

// listenerList translates the listeners below a key, and reports whether the setting is decided.
func (t *translator) listenerList(setting, key string) bool {
	if t.owns(setting) {
		return true
	}
	list, origin := t.items(key)
	t.set(setting, "", origin)
	seen := map[string]bool{}
	for _, e := range list {
		colon := strings.LastIndexByte(e.Value, ':') // RabbitMQ writes IPv6 addresses without brackets
		at := address(e.Value[:max(colon, 0)], e.Value[colon+1:])
		if len(seen) == 0 {
			t.set(setting, at, e)
		} else if !seen[at] {
			t.addExtra(setting, at, e)
		}
		seen[at] = true
	}
	return isSet(origin)
}

func (t *translator) clientTLS() {
	if !slices.ContainsFunc(api.ClientPorts, t.usesClientTLS) {
		return
	}
	t.certificate("tls", "ssl_options")
	switch verify := t.get("ssl_options.verify"); verify.Value {
	case "", "verify_none":
		return
	case "verify_peer":
		t.carry("tls-ca", "ssl_options.cacertfile")
		required := t.get("ssl_options.fail_if_no_peer_cert") // Erlang's default with verify_peer is true
		t.set("tls-require-client-cert", cmp.Or(required.Value, "true"), cmp.Or(required, verify))
		if e := t.get("ssl_options.depth"); isSet(e) {
			t.ChainLength = int(min(t.number(e), math.MaxUint8)) + 2 // the client's certificate and the root
		}
	default:
		t.invalid(verify, "verify_peer or verify_none")
	}
	if e := t.get("ssl_cert_login_from"); strings.HasPrefix(e.Value, "subject_alt") && !t.owns("tls-login-from") {
		t.report(blocker, e, "the user's name must be in the certificate's subject: use common_name or distinguished_name")
	} else {
		t.set("tls-login-from", e.Value, e)
	}
}

// certificate translates a section of TLS options to the settings with a prefix.
func (t *translator) certificate(prefix, section string) {
	t.carry(prefix+"-cert", section+".certfile")
	t.carry(prefix+"-key", section+".keyfile", section+".certfile")
	versions, origin := t.items(section + ".versions")
	if hasValue(versions, "tlsv1.3") && !hasValue(versions, "tlsv1.2") {
		t.OnlyTLS13 = append(t.OnlyTLS13, prefix+"-cert")
	}
	switch {
	case isSet(origin) && !hasValue(versions, "tlsv1.2", "tlsv1.3"):
		t.report(blocker, origin, "versions before TLS 1.2 are refused: update the clients, and list tlsv1.2 or tlsv1.3")
	case hasValue(versions, "tlsv1", "tlsv1.1"):
		t.report(problem, origin, "versions before TLS 1.2 are refused: update the clients that need them, and shorten the list")
	}
}

// httpAddress returns the listen address in a section such as management.tcp, and its origin.
func (t *translator) httpAddress(section, defaultPort string) (string, entry) {
	host, port := t.hostAndPort(section)
	return address(host.Value, cmp.Or(port.Value, defaultPort)), cmp.Or(port, host)
}

// hostAndPort returns the keys ip and port of a section, or else the two parts of its key listener.
func (t *translator) hostAndPort(section string) (host, port entry) {
	if e := t.get(section + ".listener"); isSet(e) && e.Value != "none" {
		colon := strings.LastIndexByte(e.Value, ':')
		host, port = e, e
		host.Value, port.Value = e.Value[:max(colon, 0)], e.Value[colon+1:]
	}
	return cmp.Or(t.get(section+".ip"), host), cmp.Or(t.get(section+".port"), port)
}

func (t *translator) adminListeners() {
	t.carry("admin-path-prefix", "management.path_prefix")
	plain, plainFrom := t.httpAddress("management.tcp", "15672")
	secure, secureFrom := t.httpAddress("management.ssl", "15671")
	legacy, legacyFrom := t.httpAddress("management.listener", "15672")
	options := "management.ssl"
	certificate := t.get(options + ".certfile")
	secureFrom = cmp.Or(secureFrom, certificate)
	switch ssl := t.get("management.listener.ssl"); {
	case t.isOn(ssl) && !isSet(secureFrom):
		secure, secureFrom = legacy, ssl
		options = "management.listener.ssl_opts"
	case t.isOn(ssl) || !isSet(legacyFrom):
	case !isSet(plainFrom):
		plain, plainFrom = legacy, legacyFrom
	case legacy != plain && !t.owns("admin"):
		t.addExtra("http", legacy, legacyFrom)
	}
	if !isSet(secureFrom) {
		t.set("admin", plain, plainFrom)
		return
	}
	t.httpClientCertificates("admin", options)
	if !isSet(t.get(options + ".certfile")) {
		options = "ssl_options"
		t.httpClientCertificates("admin", options)
	}
	t.set("admin", secure, secureFrom)
	t.certificate("admin-tls", options)
	if t.value("admin-tls-cert") == "" && !t.owns("admin-tls-cert") {
		t.invalid(secureFrom, "usable without a certificate: set management.ssl.certfile and management.ssl.keyfile")
	}
	if isSet(plainFrom) && !t.owns("admin") {
		t.addExtra("http", plain, plainFrom)
	}
}

// httpClientCertificates reports a blocker if a section of TLS options requires client
// certificates at the admin or metrics port.
func (t *translator) httpClientCertificates(port, section string) {
	verify := t.get(section + ".verify")
	required := t.get(section + ".fail_if_no_peer_cert")
	if isSet(verify) && verify.Value != "verify_peer" && verify.Value != "verify_none" {
		t.invalid(verify, "verify_peer or verify_none")
	}
	if t.isOn(required) || (verify.Value == "verify_peer" && !isSet(required)) {
		t.report(blocker, cmp.Or(required, verify), "the "+port+" port cannot require client certificates: put a proxy in front of it")
	}
}

func (t *translator) metrics() {
	t.carry("metrics-per-object", "prometheus.return_per_object_metrics")
	plugin := t.get("plugin.rabbitmq_prometheus", "plugin.rabbitmq_shovel_prometheus", "plugin.rabbitmq_federation_prometheus")
	disabled := !isSet(plugin) && len(t.entries.Below(rabbitfile.Plugin)) > 0
	if disabled {
		return
	}
	t.httpClientCertificates("metrics", "prometheus.ssl")
	// A port that RabbitMQ would protect stays closed, even if the node starts despite the blocker.
	if slices.ContainsFunc(t.Findings, func(f Finding) bool { return f.Blocker && f.Matches("prometheus") }) {
		return
	}
	secure, secureFrom := t.httpAddress("prometheus.ssl", "15691")
	certificate := t.get("prometheus.ssl.certfile")
	secureFrom = cmp.Or(secureFrom, certificate)
	if isSet(secureFrom) && !t.owns("metrics-tls") {
		t.set("metrics-tls", secure, secureFrom)
		t.certificate("metrics-tls", "prometheus.ssl")
	}
	if t.get("prometheus.tcp.listener").Value == "none" {
		return
	}
	plain, plainFrom := t.httpAddress("prometheus.tcp", "15692")
	if !isSet(secureFrom) { // beside a TLS port, RabbitMQ opens the plain one only on request
		plainFrom = cmp.Or(plainFrom, plugin)
	}
	t.set("metrics", plain, plainFrom)
}
