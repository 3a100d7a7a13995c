package rabbitkeys

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/rabbitfile"
)

// isOff reports whether a section, such as web_mqtt, belongs to a protocol that neither a plugin
// nor one of Understudy's own settings turns on.
func (t *translator) isOff(section string) bool {
	plugin := "rabbitmq_" + section
	if !slices.Contains(api.ProtocolPlugins, plugin) {
		return false
	}
	on := slices.Clone(t.pluginNames)
	for _, p := range api.ClientPorts {
		if t.Own[p.Setting] != "" {
			on = append(on, p.Plugin)
		}
	}
	return !api.Enables(on, plugin)
}

// enabler returns the entry that enables a plugin, directly or as a dependency, or the zero entry.
func (t *translator) enabler(plugin string) entry {
	for _, name := range t.pluginNames {
		if api.Enables([]string{name}, plugin) {
			return t.entries[rabbitfile.Plugin+name]
		}
	}
	return entry{}
}

func (t *translator) frontEndListeners() {
	for _, p := range api.ClientPorts {
		plugin := t.enabler(p.Plugin)
		section := strings.TrimPrefix(p.Plugin, "rabbitmq_")
		switch {
		case p.Plugin == "":
			continue
		case p.WebSocket:
			t.webListener(p, section, plugin)
		case !isSet(plugin):
		case p.TLS:
			t.listenerList(p.Setting, section+".listeners.ssl")
		case !t.listenerList(p.Setting, section+".listeners.tcp"):
			t.set(p.Setting, address("", p.Port), plugin)
		}
		t.proxyProtocol(section + ".proxy_protocol")
	}
}

func (t *translator) webListener(p api.ClientPort, section string, plugin entry) {
	options := section + ".tcp"
	if p.TLS {
		options = section + ".ssl"
	}
	if t.get(options, options+".listener").Value == "none" {
		return
	}
	host, port := t.hostAndPort(options)
	if !p.TLS {
		plain := t.get(section + ".port")
		port = cmp.Or(port, plain)
	}
	if isSet(plugin) && (!p.TLS || isSet(port) || isSet(t.get(options+".certfile"))) {
		t.set(p.Setting, address(host.Value, cmp.Or(port.Value, p.Port)), cmp.Or(port, host, plugin))
		t.set("web-origins", "*", plugin)
	}
	if p.TLS && t.value(p.Setting) != "" {
		t.webCertificate(options)
	}
}

func (t *translator) webCertificate(options string) {
	file := t.get(options + ".certfile")
	if first := t.Settings["web-tls-cert"].Text; isSet(file) && first != "" && first != file.Value {
		t.report(blocker, file, "MQTT and STOMP over WebSocket share one certificate: use one that has both host names")
		return
	}
	t.certificate("web-tls", options)
}

// usesClientTLS reports whether a listener is on, and takes its certificate from ssl_options.
func (t *translator) usesClientTLS(p api.ClientPort) bool {
	return p.TLS && t.value(p.Setting) != "" && (!p.WebSocket || t.value("web-tls-cert") == "")
}

// anonymousUser reports that the anonymous user of AMQP cannot be changed.
func (t *translator) anonymousUser() {
	for _, key := range []string{"anonymous_login_pass", "anonymous_login_user"} {
		switch e := t.get(key); {
		case !isSet(e):
		case e.Value == "none":
			t.report(problem, e, "ANONYMOUS works wherever guest can log in with the password guest: delete that user")
		case t.isOff("mqtt"):
			t.report(blocker, e, "ANONYMOUS always logs in as guest: give the clients a name and a password")
		default:
			t.report(problem, e, "it applies only to MQTT, and AMQP's ANONYMOUS logs in as guest: give AMQP clients a name and a password")
		}
	}
}

func (t *translator) mqtt() {
	if t.isOff("mqtt") {
		return
	}
	t.frontEndLogins("mqtt")
	t.carry("mqtt-anonymous-user", "mqtt.default_user", "anonymous_login_user")
	t.carry("mqtt-anonymous-pass", "mqtt.default_pass", "anonymous_login_pass")
	if e := t.get("mqtt.allow_anonymous"); !t.isOn(e) {
		t.set("mqtt-anonymous-user", "none", e)
	}
	disconnect := t.get("mqtt.disconnect_on_unauthorized")
	t.set("mqtt-keep-unauthorized", strconv.FormatBool(!t.isOn(disconnect)), disconnect)
	t.carry("mqtt-ignore-colons", "mqtt.ignore_colons_in_username")
	t.frontEndVhost("mqtt-vhost", "mqtt.vhost")
	t.carry("mqtt-exchange", "mqtt.exchange")
	t.carry("mqtt-queue-type", "mqtt.durable_queue_type")
	t.carry("mqtt-topic-alias-max", "mqtt.topic_alias_maximum")
	t.carry("web-mqtt-path", "web_mqtt.ws_path")
	t.carryNumber("mqtt-connect-bytes-max", "mqtt.max_packet_size_unauthenticated", t.size)
	t.carryNumber("mqtt-packet-bytes-max", "mqtt.max_packet_size_authenticated", t.size)
	if strings.HasSuffix(t.entries["mqtt.retained_message_store"].Value, "noop") {
		t.set("mqtt-ignore-retain", "true", t.get("mqtt.retained_message_store"))
	}
	t.carryNumber("mqtt-prefetch", "mqtt.prefetch", func(e entry) float64 { return cmp.Or(t.number(e), math.MaxUint16) })
	t.carryNumber("mqtt-session-expiry-max", "mqtt.subscription_ttl", func(e entry) float64 { // until RabbitMQ 3.12
		if e.Value == "undefined" {
			return math.MaxUint32
		}
		return math.Ceil(t.number(e) / 1000)
	})
	t.carryNumber("mqtt-session-expiry-max", "mqtt.max_session_expiry_interval_seconds", func(e entry) float64 {
		if e.Value == "infinity" {
			return math.MaxUint32
		}
		return t.number(e)
	})
}

// frontEndVhost translates a front end's vhost. RabbitMQ's default for it is "/", whatever default_vhost says.
func (t *translator) frontEndVhost(setting, key string) {
	if general := t.get("RABBITMQ_DEFAULT_VHOST", "default_vhost"); !t.owns("default-vhost") && !t.owns(setting) && general.Value != "/" {
		t.set(setting, "/", general)
	}
	t.carry(setting, key)
}

func (t *translator) stomp() {
	t.frontEndLogins("stomp")
	t.carry("stomp-anonymous-user", "stomp.default_user")
	t.carry("stomp-anonymous-pass", "stomp.default_pass")
	t.frontEndVhost("stomp-vhost", "stomp.default_vhost")
	t.carry("stomp-topic-exchange", "stomp.default_topic_exchange")
	t.carry("stomp-nack-requeue", "stomp.default_nack_requeue")
	t.carry("stomp-implicit-connect", "stomp.implicit_connect")
	t.carry("stomp-hide-server-info", "stomp.hide_server_info")
	t.carry("stomp-trailing-lf", "stomp.trailing_lf")
	t.carry("web-stomp-path", "web_stomp.ws_path")
	t.carry("web-stomp-frames", "web_stomp.ws_frame")
	t.carryNumber("stomp-frame-bytes-max", "stomp.max_frame_size", t.size)
}

func (t *translator) frontEndLogins(protocol string) {
	if t.value("tls-ca") != "" { // otherwise no client has a verified certificate
		t.carry(protocol+"-cert-login", protocol+".ssl_cert_login")
	}
	t.carryNumber(protocol+"-login-timeout", protocol+".login_timeout", func(e entry) float64 { return t.number(e) / 1000 })
}
