package api

import (
	"slices"
	"strings"
)

// ClientPort is a kind of listener for messaging clients.
type ClientPort struct {
	Setting   string // the setting that has its address
	Name      string // RabbitMQ's name, as in Listener.Protocol
	Protocol  string // amqp, mqtt or stomp
	Title     string
	Port      string // RabbitMQ's usual port
	Plugin    string // the plugin of RabbitMQ that has the listener; "" for AMQP
	TLS       bool
	WebSocket bool
}

// ClientPorts lists all kinds of listeners for messaging clients.
var ClientPorts = []ClientPort{
	{"amqp", "amqp", "amqp", "AMQP", "5672", "", false, false},
	{"amqps", "amqp/ssl", "amqp", "AMQP over TLS", "5671", "", true, false},
	{"web-amqp", "http/web-amqp", "amqp", "AMQP over WebSocket", "15678", "", false, true},
	{"web-amqps", "https/web-amqp", "amqp", "AMQP over WebSocket with TLS", "15677", "", true, true},
	{"mqtt", "mqtt", "mqtt", "MQTT", "1883", "rabbitmq_mqtt", false, false},
	{"mqtts", "mqtt/ssl", "mqtt", "MQTT over TLS", "8883", "rabbitmq_mqtt", true, false},
	{"web-mqtt", "http/web-mqtt", "mqtt", "MQTT over WebSocket", "15675", "rabbitmq_web_mqtt", false, true},
	{"web-mqtts", "https/web-mqtt", "mqtt", "MQTT over WebSocket with TLS", "15676", "rabbitmq_web_mqtt", true, true},
	{"stomp", "stomp", "stomp", "STOMP", "61613", "rabbitmq_stomp", false, false},
	{"stomps", "stomp/ssl", "stomp", "STOMP over TLS", "61614", "rabbitmq_stomp", true, false},
	{"web-stomp", "http/web-stomp", "stomp", "STOMP over WebSocket", "15674", "rabbitmq_web_stomp", false, true},
	{"web-stomps", "https/web-stomp", "stomp", "STOMP over WebSocket with TLS", "15673", "rabbitmq_web_stomp", true, true},
}

// ClientPortOf returns the kind of listener that has the given setting or name.
func ClientPortOf(name string) (ClientPort, bool) {
	i := slices.IndexFunc(ClientPorts, func(p ClientPort) bool { return p.Setting == name || p.Name == name })
	if i < 0 {
		return ClientPort{}, false
	}
	return ClientPorts[i], true
}

// ProtocolTerm returns a connection's protocol as RabbitMQ's events and tools print it, such as
// {0,9,1} for "AMQP 0-9-1", and {'MQTT',{5,0}} for "MQTT 5-0".
func ProtocolTerm(protocol string) string {
	family := strings.TrimRight(protocol, " 0123456789.-")
	version := strings.NewReplacer(" ", "", "-", ",", ".", ",").Replace(protocol[len(family):])
	if family == "AMQP" {
		return "{" + version + "}"
	}
	return "{'" + family + "',{" + version + "}}"
}
