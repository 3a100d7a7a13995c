package session

import (
	"slices"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

func TestAChecksumLeavesOutOnlyWhatALibraryChanges(t *testing.T) {
	d := newRecogniser(&Request{})
	sections := func(s amqp10.Section, value any) string {
		return string(d.appendSections(nil, amqp10.AppendSection(nil, s, value)))
	}
	header := func(name string, value any) uint64 {
		headers := message.AppendTable(nil, message.Table{{Key: name, Value: value}})
		return d.hashHeaders(message.AppendProperties(nil, &message.Properties{Set: message.PropHeaders, Headers: headers}))
	}
	check := func(name string, counts bool, a091, b091, a10, b10 any) {
		t.Helper()
		if got := header(name, a091) != header(name, b091); got != counts {
			t.Errorf("the header %s (%T) counts: %v", name, a091, got)
		}
		for _, s := range []amqp10.Section{amqp10.SectionApplicationProperties, amqp10.SectionMessageAnnotations} {
			if got := sections(s, amqp10.Map{{Key: name, Value: a10}}) != sections(s, amqp10.Map{{Key: name, Value: b10}}); got != counts {
				t.Errorf("%s (%T) in the section %v counts: %v", name, a10, s, got)
			}
		}
	}
	for name := range strings.FieldsSeq(`sentiment overtime_hours x-opt-delivery-time timeout time_zone start_time life_span
		baggage_count spring_sale consent_at traceability b32 x-delay`) {
		check(name, true, "1", "2", amqp10.UUID{1}, amqp10.UUID{2})
	}
	for name := range strings.FieldsSeq(`timestamp_in_ms sent_at sentAt NServiceBus.TimeSent time traceparent tracestate baggage b3
		X-B3-SpanId uber-trace-id X-Amzn-Trace-Id x-datadog-parent-id Diagnostic-Id sw8-x spring_listener_return_correlation`) {
		check(name, false, "1", "2", "1", "2")
	}
	for _, d.stomp = range []bool{true, false} {
		check("receipt", !d.stomp, "1", "2", "1", "2")
		check("transaction", !d.stomp, "1", "2", "1", "2")
	}
	for name, counts := range map[string]bool{"x-opt-delivery-time": true, "stamped": false} {
		check(name, counts, message.Timestamp(1), message.Timestamp(2), amqp10.Timestamp(1), amqp10.Timestamp(2))
	}

	for i, name := range strings.Fields(`message-id user-id to subject reply-to correlation-id content-type content-encoding
		absolute-expiry-time creation-time group-id group-sequence reply-to-group-id`) {
		with := func(value string) string {
			return sections(amqp10.SectionProperties, append(make(amqp10.List, i), value))
		}
		volatile := slices.Contains([]string{"message-id", "absolute-expiry-time", "creation-time"}, name)
		if same := with("1") == with("2"); same != volatile {
			t.Errorf("the property %s is left out: %v", name, same)
		}
	}
	if sections(amqp10.SectionHeader, amqp10.List{nil, nil, nil, nil, uint32(1)}) != sections(amqp10.SectionHeader, amqp10.List{}) {
		t.Error("delivery-count counts")
	}
	nested := func(a, b string) string {
		inner := amqp10.Map{{Key: a, Value: a}, {Key: b, Value: b}}
		return sections(amqp10.SectionMessageAnnotations, amqp10.Map{{Key: a, Value: inner}, {Key: b, Value: inner}})
	}
	if nested("a", "b") != nested("b", "a") {
		t.Error("the order of a map counts")
	}
}
