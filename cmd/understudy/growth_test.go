package main

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"
)

// This test runs every command that names an object or a vhost, beside other objects. No response may mention one of those.
// Every named object is called x, so a new command joins by itself. The node's tests hold each route to its response's size.

// definitionsOf has one object of each kind in a vhost, with a user. Its arguments are the names of the vhost and of the objects.
const definitionsOf = `{"vhosts":[{"name":"%[1]s"}],"users":[{"name":"%[2]s","password_hash":"","tags":""}],
"permissions":[{"user":"%[2]s","vhost":"%[1]s","configure":"","write":"","read":""},
	{"user":"guest","vhost":"%[1]s","configure":".*","write":".*","read":".*"},
	{"user":"operator","vhost":"%[1]s","configure":".*","write":".*","read":".*"}],
"topic_permissions":[{"user":"%[2]s","vhost":"%[1]s","exchange":"%[2]s","write":"","read":""}],
"global_parameters":[{"name":"%[2]s","value":1}],
"policies":[{"vhost":"%[1]s","name":"%[2]s","pattern":"^$","definition":{"max-length":9}}],
"parameters":[{"vhost":"%[1]s","name":"%[2]s","component":"shovel",
	"value":{"src-uri":"amqp:///%[1]s","src-queue":"idle","dest-uri":"amqp:///%[1]s","dest-queue":"%[2]s"}}],
"queues":[{"vhost":"%[1]s","name":"%[2]s","durable":true},{"vhost":"%[1]s","name":"idle","durable":true},
	{"vhost":"%[1]s","name":"%[2]s-stream","durable":true,"arguments":{"x-queue-type":"stream"}}],
"exchanges":[{"vhost":"%[1]s","name":"%[2]s","type":"direct","durable":true}],
"bindings":[{"vhost":"%[1]s","source":"%[2]s","destination":"%[2]s","destination_type":"queue","routing_key":""},
	{"vhost":"%[1]s","source":"x","destination":"%[2]s","destination_type":"queue","routing_key":""}]}`

// The names of the other objects: in the vhost x, and in a vhost of their own.
const neighbour, stranger = "neighbour", "stranger"

// operands has a command's arguments and flags, unless x for each required argument will do.
var operands = map[string]string{
	"auth show": "ldap", "auth delete": "ldap", "vhosts add": "new", "vhosts delete": "new --yes", "users add": "new secret",
	"users tags": "x management", "vhosts limits set": "x max-queues 99", "vhosts limits delete": "x max-queues",
	"users limits set": "x max-channels 99", "users limits delete": "x max-channels", "policies set": `x ^$ {"max-length":1}`,
	"parameters show": "shovel x", "parameters delete": "shovel x", "parameters set": "federation-upstream-set x []",
	"shovels set":    `x {"src-uri":"amqp:///x","src-queue":"idle","dest-uri":"amqp:///x","dest-queue":"x"}`,
	"positions list": "x-stream", "positions show": "x-stream x", "positions set": "x-stream x --offset 0",
	"positions delete": "x-stream x",
	"queues truncate":  "x-stream --before-offset 0", "queues move": "x --to idle --dry-run", "messages find": "--id x",
	"retained delete": "x",
}

var (
	// searches are the commands that may read a listing, with the object that they may see.
	searches = map[string]string{
		"consumers show":  neighbour, // a tag is no key
		"parameters list": stranger,  // the API selects a vhost only together with a component
		"users list":      stranger,
	}
	// unmeasured are the commands that need a file, a backup, another broker or a second group, by prefix.
	unmeasured = []string{"auth set", "auth explain", "definitions import", "migrate", "vhosts restore", "vhosts move"}
	// mayFail are the commands whose object this node lacks, or may not have started yet, by prefix. They count up to their refusal.
	mayFail = []string{"auth", "delayed", "messages", "retained show", "retained delete", "shovels restart"}
)

// commandName returns a command's words after the program's name.
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), "understudy ")
}

func hasAnyPrefix(text string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(text, prefix) })
}

// namesAnObject reports whether a command calls the admin API about an object that tenants can have many of.
func namesAnObject(cmd *cobra.Command) bool {
	has := func(flag string) bool { return cmd.Flags().Lookup(flag) != nil }
	hasOperand := strings.Contains(cmd.Use, " ") && hasAnyPrefix(commandName(cmd), []string{"auth", "connections", "users", "vhosts"})
	return has("admin-url") && !has("amqp-url") && (has("vhost") || hasOperand) && !hasAnyPrefix(commandName(cmd), unmeasured)
}

// lineFor returns a command line that names x, or the connection.
func lineFor(cmd *cobra.Command, connection string) []string {
	name := commandName(cmd)
	args := strings.Fields(name + " " + operands[name])
	for _, word := range strings.Fields(cmd.Use)[1:] {
		if strings.HasPrefix(name, "connections") {
			args = append(args, connection)
		} else if operands[name] == "" && word[0] != '[' {
			args = append(args, "x")
		}
	}
	if cmd.Flags().Lookup("vhost") != nil {
		args = append(args, "--vhost", "x")
	}
	return args
}

// recordingProxy returns the URL of a proxy for a node, and a function that takes the responses so far, each after its path.
func recordingProxy(t *testing.T, s *server) (address string, take func() []string) {
	var mu sync.Mutex
	var responses []string
	target, _ := url.Parse(s.admin) // it is valid
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		mu.Lock()
		defer mu.Unlock()
		responses = append(responses, r.Request.URL.Path+" "+string(body))
		return err
	}
	return respondWith(t, func(w http.ResponseWriter, r *http.Request) {
			r.Header.Del("Accept-Encoding")
			proxy.ServeHTTP(w, r)
		}), func() (taken []string) {
			mu.Lock()
			defer mu.Unlock()
			taken, responses = responses, nil
			return taken
		}
}

// populate creates objects of one name in a vhost, and a client that holds a delivery.
func populate(t *testing.T, s *server, vhost, name string) *amqp.Connection {
	succeeds(t, s.api().Post("/api/definitions", fmt.Appendf(nil, definitionsOf, vhost, name)))
	succeeds(t, s.api().Put("/api/queues/"+vhost+"/"+name+"-stream/positions/"+name, []byte(`{"offset":0}`)))
	c, err := amqp.DialConfig(s.amqp+vhost, amqp.Config{Properties: amqp.Table{"connection_name": name, "x-session-id": name}})
	succeeds(t, err)
	t.Cleanup(func() { _ = c.Close() }) // it may be closed already
	ch, err := c.Channel()
	succeeds(t, err)
	succeeds(t, ch.Publish("", name, false, false, amqp.Publishing{}))
	deliveries, err := ch.Consume(name, name, false, false, false, false, nil)
	succeeds(t, err)
	receive(t, deliveries)
	return c
}

func TestACommandReadsOnlyWhatItNames(t *testing.T) {
	s := serveNode(t)
	proxy, takeResponses := recordingProxy(t, s)
	// The node refuses guest behind a proxy.
	succeeds(t, s.api().Put("/api/users/operator", []byte(`{"password":"secret","tags":"administrator"}`)))
	client := populate(t, s, "x", "x")
	populate(t, s, "x", neighbour)
	succeeds(t, s.api().Put("/api/vhosts/"+stranger, nil))
	succeeds(t, s.api().Put("/api/exchanges/"+stranger+"/x", []byte(`{"type":"direct"}`)))
	populate(t, s, stranger, stranger)
	for _, cmd := range slices.DeleteFunc(allCommands(root()), func(cmd *cobra.Command) bool { return !namesAnObject(cmd) }) {
		name := commandName(cmd)
		line := lineFor(cmd, fmt.Sprint(client.LocalAddr(), " -> ", client.RemoteAddr()))
		out, err := execute("", append(line, "--admin-url", proxy, "--user", "operator:secret")...)
		if err != nil && !hasAnyPrefix(name, mayFail) {
			t.Errorf("%v fails, so its reads are unknown: %s", line, out)
		}
		coversTheVhost := !strings.Contains(cmd.Use, " ") || name == "definitions export"
		for _, response := range takeResponses() {
			seesNeighbour := strings.Contains(response, neighbour) && !coversTheVhost && searches[name] == ""
			if seesNeighbour || (strings.Contains(response, stranger) && searches[name] != stranger) {
				t.Errorf("%v reads other objects: %.300s", line, response)
			}
		}
		if cmd.Name() != "show" && cmd.Name() != "list" { // undo its change
			_ = client.Close() // the command may have closed it
			succeeds(t, s.api().Put("/api/queues/x/x", []byte(`{"durable":true}`)))
			succeeds(t, s.api().Put("/api/queues/x/x/resume", nil))
			client = populate(t, s, "x", "x")
		}
	}
}
