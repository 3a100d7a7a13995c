package entrances

import (
	"maps"
	"slices"
	"testing"
)

// List maps the name of each way into the broker, or of each login method, to the labels that
// package tidy gives to the code that implements it.
type List map[string][]string

// Entrances are the ways in which commands of a user reach a vhost.
var Entrances = List{
	"091":         {"attach in amqp/v091"},
	"10":          {"attach in amqp/v10"},
	"stomp":       {"attach in amqp/internal/stomp"},
	"http":        {"attach in cmd/internal/admin/management"},
	"inspect":     nil, // the HTTP routes that read a replica without a session
	"mqtt":        {"attach in amqp/internal/mqtt"},
	"history":     nil,                             // searches of the message history
	"retained":    nil,                             // the HTTP routes that list and delete retained messages
	"repair":      nil,                             // the HTTP routes that act on single messages
	"groups":      nil,                             // the HTTP route that lists the keys of message groups
	"metrics":     nil,                             // the port without a login, which only reads
	"migration":   nil,                             // it has the connections of a shovel
	"probe":       {"probes in cmd/internal/node"}, // the checks of "rabbitmqctl -n", on the peer port
	"api10":       {"relay in cmd/internal/node"},
	"shovel":      {"bridge in cmd/internal/node"}, // federation links use the same connections
	"definitions": {"unvalidated command in cmd/internal/admin/management"},
}

// LoginMethods are the ways in which a user proves an identity.
var LoginMethods = List{
	"PLAIN":     {"sasl.Plain", "login.Service.Password"},
	"AMQPLAIN":  {"sasl.AMQPlain"},
	"ANONYMOUS": {"sasl.Anonymous"},
	"EXTERNAL":  {"sasl.External", "login.Service.Certificate"},
	"oauth2":    {"backend in cmd/internal/access/identity"},
	"ldap":      {"backend in cmd/internal/access/identity/ldap"},
	"service":   {"backend in cmd/internal/access/httpauth"},
	"basic":     {"login.Service.Admin"},
	"bearer":    {"login.Service.Bearer"},
	"cookie":    nil, // continues one of the other logins
	"bridge":    {"login.Service.Owner"},
}

// Require fails a test unless the keys of covered are exactly the names of a list.
func Require[T any](t testing.TB, list List, covered map[string]T) {
	t.Helper()
	want := slices.Sorted(maps.Keys(list))
	got := slices.Sorted(maps.Keys(covered))
	if !slices.Equal(got, want) {
		t.Fatalf("the test covers %q, but package entrances lists %q", got, want)
	}
}
