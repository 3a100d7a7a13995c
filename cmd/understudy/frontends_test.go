package main

import (
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/loopback"
)

func TestCtlShowsTheListenersAndClientsOfMQTTAndSTOMP(t *testing.T) {
	t.Parallel()
	ports := loopback.Addresses(t, 2)
	s := serveNode(t, "--mqtt", ports[0], "--stomp", ports[1])
	for i, login := range []string{"\x10\x12\x00\x04MQTT\x04\x02\x00\x00\x00\x06sensor", "CONNECT\naccept-version:1.2\n\n\x00"} {
		nc, err := net.Dial("tcp", ports[i])
		succeeds(t, err)
		t.Cleanup(func() { _ = nc.Close() })
		_, err = io.WriteString(nc, login)
		succeeds(t, err)
		_, err = nc.Read(make([]byte, 1))
		succeeds(t, err)
	}
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"list_mqtt_connections client_id protocol", "protocol\nsensor\t{'MQTT', {3, 1, 1}}\n", 0},
		{"list_stomp_connections", "session_id\tconn_name\n\"session-", 0},
		{"list_stomp_connections --verbose", "\t\"1.2\"\tguest\t", 0},
		{"listeners", "protocol: mqtt, purpose: MQTT", 0},
		{"check_protocol_listener stomp1.2", "is running", 0},
		{"is_enabled rabbitmq_mqtt rabbitmq_stomp", "are enabled", 0},
		{"enable rabbitmq_web_mqtt", "Set web-mqtt to on", 70},
		{"disable rabbitmq_stomp", "Set stomp to off", 70},
	} {
		out, code := ctlWith(t, map[string]string{"UNDERSTUDY_DATA": s.data}, strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%s: exit %d with %q, want %d with %q", c.args, code, out, c.code, c.want)
		}
	}
}

func TestAPluginThatAwaitsARestartDoesNotCountAsRunning(t *testing.T) {
	t.Parallel()
	environment := map[string]string{
		"UNDERSTUDY_DATA":               serveNode(t).data,
		"UNDERSTUDY_RABBITMQ_CONFIG":    "yes",
		"RABBITMQ_ENABLED_PLUGINS_FILE": filepath.Join(t.TempDir(), "enabled_plugins"),
	}
	ctlWith(t, environment, "enable", "rabbitmq_mqtt")
	for command, want := range map[string]string{
		"is_enabled": "restart the node", "is_enabled --offline": "is enabled on", "list": "[E ] rabbitmq_mqtt",
	} {
		if out, _ := ctlWith(t, environment, strings.Fields(command+" rabbitmq_mqtt")...); !strings.Contains(out, want) {
			t.Errorf("%s: %q, want %q", command, out, want)
		}
	}
}
