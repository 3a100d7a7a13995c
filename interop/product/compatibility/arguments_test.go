//go:build interop

package compatibility

import (
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// argumentNames returns every name in the broker's source code that looks like an argument, apart
// from the properties of sessions and the headers that the broker adds to messages.
var argumentNames = sync.OnceValues(func() ([]string, error) {
	literal := regexp.MustCompile(`"((?:x|hash|alternate)-[a-z0-9-]*[a-z0-9])"`)
	other := regexp.MustCompile(`^x-(session|opt|pub|first-death|last-death)-`)
	root, names := os.DirFS("../../.."), map[string]bool{"x-unknown": true}
	err := fs.WalkDir(root, ".", func(path string, _ fs.DirEntry, err error) error {
		top, _, _ := strings.Cut(path, "/")
		if err != nil || !slices.Contains([]string{"core", "session", "amqp"}, top) || !isSource(path) {
			return err
		}
		text, err := fs.ReadFile(root, path)
		for _, match := range literal.FindAllStringSubmatch(string(text), -1) {
			if !other.MatchString(match[1]) {
				names[match[1]] = true
			}
		}
		return err
	})
	return slices.Sorted(maps.Keys(names)), err
})

func isSource(path string) bool {
	return strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go")
}

var argumentValues = map[string]any{"true": true, "text": "yes", "number": int32(20), "negative": int32(-1), "table": amqp.Table{"a": "b"}}

// eachArgument calls try with every argument and each of its values.
func (r *run) eachArgument(try func(name string, arguments amqp.Table)) {
	names, err := argumentNames()
	r.must(err)
	for _, name := range names {
		for _, kind := range slices.Sorted(maps.Keys(argumentValues)) {
			try(name+"="+kind, amqp.Table{name: argumentValues[kind]})
		}
	}
}

// with returns the arguments with one more, unless they have it.
func with(arguments amqp.Table, key string, value any) amqp.Table {
	all := amqp.Table{key: value}
	maps.Copy(all, arguments)
	return all
}

// tryArguments gives every argument to every kind of queue, exchange, binding and consumer.
func tryArguments(r *run) {
	for _, kind := range []string{"classic", "quorum", "stream"} {
		r.inVhost(func(c *client) { c.tryQueue(kind) })
	}
	for _, kind := range []string{"headers", "x-consistent-hash", "x-delayed-message"} {
		r.inVhost(func(c *client) { c.tryExchange(kind) })
	}
}

func (c *client) tryQueue(kind string) {
	plain := amqp.Table{"x-queue-type": kind}
	c.see(kind+" queue", c.queue("plain", plain).result())
	c.eachArgument(func(name string, arguments amqp.Table) {
		typed := with(arguments, "x-queue-type", kind)
		c.queue("q", typed).do(func(ch *amqp.Channel) error { return errorOf(ch.QueueDelete("q", false, false, false)) })
		c.see(kind+" queue with "+name, c.result())
		c.see(kind+" queue repeated with "+name, c.queue("plain", typed).result())
		c.see(kind+" consumer with "+name, c.consume("plain", arguments).result())
	})
}

func (c *client) tryExchange(kind string) {
	plain := amqp.Table{"x-delayed-type": "topic"}
	c.see(kind+" exchange", c.exchange("plain", kind, plain).queue("q", nil).result())
	c.eachArgument(func(name string, arguments amqp.Table) {
		c.exchange("x", kind, with(arguments, "x-delayed-type", "topic"))
		c.see(kind+" exchange with "+name, c.do(func(ch *amqp.Channel) error { return ch.ExchangeDelete("x", false, false) }).result())
		c.see(kind+" binding with "+name, c.bind("q", "1", "plain", arguments).result())
	})
}

// storedVhost has the queues that were declared before the restart.
const storedVhost = "stored"

// declareAll declares a queue with each argument, and passes on the results.
func (r *run) declareAll(report func(name, result string)) {
	c := r.client("guest", storedVhost)
	defer c.close()
	r.eachArgument(func(name string, arguments amqp.Table) { report(name, c.queue(name, arguments).result()) })
}

// store declares the queues of an application that runs before and after the restart.
func (r *run) store() {
	r.must(harness.MakeVhost("http://"+r.node.Admin, storedVhost))
	r.declareAll(func(string, string) {})
}

// redeclare repeats the declarations of store, and imports the vhost's definitions into another.
func redeclare(r *run) {
	r.declareAll(func(name, result string) { r.see("queue with "+name, result) })
	r.eachArgument(func(name string, _ amqp.Table) {
		if strings.HasPrefix(name, "x-message-group-") { // refused by design, which would hide other refusals
			r.request("guest", "DELETE", "/api/queues/"+storedVhost+"/"+name, "")
		}
	})
	exported := r.call("GET", "definitions/"+storedVhost, "")
	r.call("DELETE", "vhosts/"+storedVhost, "")
	r.inVhost(func(c *client) {
		status, _ := r.request("guest", "POST", "/api/definitions/"+c.vhost, exported)
		r.see("import", status)
	})
}
