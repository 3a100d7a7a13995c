package config

import (
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/text/units"
)

// Listener is an item of --extra-listeners.
type Listener struct {
	Protocol string // the setting of an api.ClientPort, or http for the admin port without TLS
	Address  string
}

// Extra returns --extra-listeners as a list.
func (c Config) Extra() (all []Listener) {
	for _, item := range list(c.ExtraListeners) {
		protocol, address, _ := strings.Cut(item, "://")
		all = append(all, Listener{protocol, address})
	}
	return all
}

// Address returns the listen address of a kind of listener, or "" if it is off.
func (c Config) Address(p api.ClientPort) string {
	return map[string]string{
		"amqp": c.AMQP, "amqps": c.AMQPS, "web-amqp": c.WebAMQP, "web-amqps": c.WebAMQPS,
		"mqtt": c.MQTT, "mqtts": c.MQTTS, "web-mqtt": c.WebMQTT, "web-mqtts": c.WebMQTTS,
		"stomp": c.STOMP, "stomps": c.STOMPS, "web-stomp": c.WebSTOMP, "web-stomps": c.WebSTOMPS,
	}[p.Setting]
}

// UsesWebCertificate reports whether a listener has --web-tls-cert instead of --tls-cert.
func (c Config) UsesWebCertificate(p api.ClientPort) bool {
	return p.TLS && p.WebSocket && c.WebTLSCert != ""
}

// usualAddress returns RabbitMQ's address for a listener that is set to "on", and any other text
// unchanged.
func usualAddress(setting, text string) string {
	p, isListener := api.ClientPortOf(setting)
	word := strings.TrimSpace(text)
	if on, _ := units.Switch(word); isListener && on && word != "1" {
		return ":" + p.Port
	}
	return text
}

func (c Config) checkClientPorts(f *Faults) {
	secured := false
	for _, p := range api.ClientPorts {
		address := c.Address(p)
		if address == "" {
			continue
		}
		if err := checkAddress(address, false); err != nil {
			f.add(p.Setting, "%v", err)
		}
		if p.TLS && !c.UsesWebCertificate(p) {
			secured = true
			if c.TLSCert == "" || c.TLSKey == "" {
				f.add(p.Setting, "requires --tls-cert and --tls-key")
			}
		}
	}
	if !secured && (c.TLSCert != "" || c.TLSKey != "" || c.TLSCA != "") {
		f.add("tls-cert", "has no effect without --amqps or another TLS listener, nor have --tls-key and --tls-ca: set --amqps, such as :5671")
	}
}

func (c Config) checkExtraListeners(f *Faults) {
	for _, l := range c.Extra() {
		p, known := api.ClientPortOf(l.Protocol)
		switch err := checkAddress(l.Address, false); {
		case !known && l.Protocol != "http":
			f.add("extra-listeners",
				"%q is not a protocol: begin each address with http:// or a listener's setting, such as amqp://", l.Protocol)
		case err != nil:
			f.add("extra-listeners", "%v", err)
		case p.TLS && c.Address(p) == "":
			f.add("extra-listeners", "%s://%s requires --%s", l.Protocol, l.Address, p.Setting)
		}
	}
}
