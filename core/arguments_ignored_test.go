package core_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
)

// ignoringDriver returns a Driver with one channel. create makes its vhost.
func ignoringDriver(t *testing.T, create entry.Command) *coretest.Driver {
	d := coretest.New(t)
	d.Audit = (*core.Machine).Audit
	d.Control(&entry.NodeUp{Node: 1, Nonce: 7}, create)
	d.Batch(1, &entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: ref})
	return d
}

func wantIgnored(t *testing.T, d *coretest.Driver, parts ...string) {
	t.Helper()
	got := d.Machine.IgnoredArguments()
	if !slices.EqualFunc(got, parts, func(x core.IgnoredArgument, part string) bool { return strings.Contains(fmt.Sprint(x), part) }) {
		t.Errorf("got %q, want %q", got, parts)
	}
}

func TestAnInvalidTimeoutActionIsListed(t *testing.T) {
	d := ignoringDriver(t, &entry.VhostCreate{ID: "v", Name: "/"})
	d.Batch(1, &entry.QueueDeclare{Ref: ref, Name: "good", Arguments: table(timeoutAction, "close")},
		&entry.QueueDeclare{Ref: ref, Name: "odd", Arguments: table(timeoutAction, "drop")})
	wantIgnored(t, d, "'odd' in vhost '/' x-consumer-timeout-action its value")
}

func TestIgnoredArgumentsAreListedWhileTheirObjectsHaveThem(t *testing.T) {
	d := ignoringDriver(t, &entry.VhostCreate{ID: "v", Name: "/"})
	queue := func(name string, arguments ...any) entry.Command {
		return &entry.QueueDeclare{Ref: ref, Name: name, Durable: true, Arguments: table(arguments...)}
	}
	binding := entry.Binding{Ref: ref, Source: "amq.topic", Destination: core.ExchangeTrace}
	d.Batch(1, queue("on", deduplication, true), queue("off", deduplication, false, "x-queue-type", "stream"),
		queue("odd", deduplication, "yes"), queue("stream", deduplication, true, "x-queue-type", "stream"),
		queue("dead", "x-dead-letter-exchange", core.ExchangeTrace), &entry.ExchangeBind{Binding: binding},
		&entry.ExchangeDeclare{Ref: ref, Name: "x", Type: "direct", Arguments: table("alternate-exchange", core.ExchangeLog)})
	wantIgnored(t, d, "'odd' in vhost '/' x-message-deduplication its value", "a stream does not", "'dead' in vhost '/' x-dead-letter",
		"'x' in vhost '/' alternate-exchange only the broker publishes to 'amq.rabbitmq.log'", "'amq.topic' in vhost '/' binding to")

	d.Batch(1, &entry.QueueDelete{Ref: ref, Name: "stream"}, &entry.QueueDelete{Ref: ref, Name: "dead"},
		&entry.ExchangeDelete{Ref: ref, Name: "x"}, &entry.ExchangeUnbind{Binding: binding})
	policy := func(name, pattern string, definition ...any) entry.Command {
		return &entry.PolicySet{Vhost: "/", Name: name, Pattern: pattern, ApplyTo: "all", Definition: table(definition...)}
	}
	d.Control(policy("corrects", "^odd$", deduplication, true), policy("dead", "^on$", "dead-letter-exchange", core.ExchangeEvent),
		policy("alternate", "^amq.direct$", "alternate-exchange", core.ExchangeTrace))
	wantIgnored(t, d, "queue 'on'", "exchange 'amq.direct'")
	d.Control(&entry.PolicyDelete{Vhost: "/", Name: "dead"}, &entry.PolicyDelete{Vhost: "/", Name: "alternate"})
	wantIgnored(t, d)

	for i := range 20 {
		d.Batch(1, queue(nth(i), deduplication, "yes"))
	}
	wantIgnored(t, d, slices.Repeat([]string{deduplication}, 16)...)
}

func TestOnlyAGroupThatWasCreatedWithTaggedReadersKeepsThem(t *testing.T) {
	for levels, want := range map[string]bool{
		"": false, "3": false, "34": false, "345": false, "35": false, "5": false, "4": true, "45": true,
	} {
		d := coretest.NewReleased(t)
		for _, level := range levels {
			d.Control(&entry.LevelRaise{Level: uint8(level - '0')})
		}
		if got := d.Machine.TagsReportReaders(); got != want {
			t.Errorf("after the levels %q: %v", levels, got)
		}
	}
}
