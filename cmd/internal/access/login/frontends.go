package login

import (
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"

	"github.com/understudy-mq/understudy/amqp"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/sasl"
	"github.com/understudy-mq/understudy/cmd/internal/host/certs"
	"github.com/understudy-mq/understudy/session/auth"
)

// Configure sets the login functions for the clients of amqp.MQTT or amqp.STOMP. They differ from
// Password and Certificate in the protocol under which they count attempts, and in passing the
// vhost and the client id to the backends.
func (s *Service) Configure(o *endpoint.Options, protocol string) {
	counts := &s.attempts.mqtt
	if protocol == amqp.STOMP {
		counts = &s.attempts.stomp
	}
	o.IdentifyClient = func(with sasl.Credentials, peer net.Addr) (*auth.Identity, error) {
		return s.client(counts, credentialsOf(with, peer), "")
	}
	o.Certified = func(cert *x509.Certificate, peer net.Addr) (string, error) { return s.certified(counts, cert, peer) }
}

func credentialsOf(with sasl.Credentials, peer net.Addr) Credentials {
	c := Credentials{User: with.User, Password: with.Password, Peer: peer, Vhost: with.Vhost, ClientID: with.ClientID}
	if with.Other != nil {
		other := credentialsOf(*with.Other, peer)
		c.other = &other
	}
	return c
}

// MappedVhost returns the vhost that RabbitMQ's global parameters assign to an MQTT client's
// certificate, which may be nil, or else to the port of local. It returns "" if they assign none.
// nameFrom is the certificate's field that names its user.
func MappedVhost(parameter func(name string) string, cert *x509.Certificate, nameFrom string, local net.Addr) (string, error) {
	if cert != nil {
		vhost, err := lookUpVhost(parameter, "mqtt_default_vhosts", certs.UsersOf(cert, nameFrom)...)
		if vhost != "" || err != nil {
			return vhost, err
		}
	}
	_, port, _ := net.SplitHostPort(local.String())
	return lookUpVhost(parameter, "mqtt_port_to_vhost_mapping", port)
}

func lookUpVhost(parameter func(string) string, name string, keys ...string) (string, error) {
	var vhosts map[string]string
	if value := parameter(name); value != "" && json.Unmarshal([]byte(value), &vhosts) != nil {
		return "", fmt.Errorf("the global parameter %s is not an object whose values are vhost names: correct it, or delete it", name)
	}
	for _, key := range keys {
		if vhosts[key] != "" {
			return vhosts[key], nil
		}
	}
	return "", nil
}
