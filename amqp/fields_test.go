package amqp_test

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"

	amqp091 "github.com/rabbitmq/amqp091-go"

	wire091 "github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// fieldCase is a test case that sets one field of an AMQP 1.0 attach, source or target to a
// non-default value, with the broker's expected response.
type fieldCase struct {
	value   any
	with    map[string]any // other fields of the same struct
	refused amqp10.Symbol  // the expected error condition; "" if the attach succeeds
	answer  any            // the field's value in the broker's attach, if it differs from value
}

// fieldRule describes how the broker must treat one protocol field. effect is the test that shows
// the field being honoured; it is nil if checking the broker's reply to each value is enough.
type fieldRule struct {
	effect func(*testing.T)
	cases  []fieldCase
}

const (
	invalid10       amqp10.Symbol = "amqp:invalid-field"
	unimplemented10 amqp10.Symbol = "amqp:not-implemented"
)

type symbols10 = []amqp10.Symbol

func filter10(descriptor, value any) amqp10.Map {
	return pairs10(amqp10.Symbol("f"), amqp10.Described{Descriptor: descriptor, Value: value})
}

func nodeProperty10(key string, value any) []byte {
	return amqp10.Append(nil, pairs10(amqp10.Symbol(key), value))
}

func lifetime10(code uint64) []byte {
	return nodeProperty10("lifetime-policy", amqp10.Described{Descriptor: code, Value: amqp10.List{}})
}

// terminusRules describe how the broker must treat the fields that AMQP 1.0 sources and targets
// share.
func terminusRules() map[string]fieldRule {
	dynamic := map[string]any{"Dynamic": true, "Address": []byte(nil)}
	return map[string]fieldRule{
		"Address": {TestAClientOfAMQP10SendsAndReceives, []fieldCase{{value: address10("/other/x"), refused: invalid10}}},
		"Durable": {TestEverySubscriptionGetsAValidQueueOfItsOwn, []fieldCase{{value: uint32(2)}, {value: uint32(3), refused: invalid10}}},
		"ExpiryPolicy": {cases: []fieldCase{
			{value: amqp10.Symbol("never")}, {value: amqp10.Symbol("connection-close"), answer: amqp10.Symbol("link-detach")},
			{value: amqp10.Symbol("other"), refused: invalid10}, {value: amqp10.Symbol("never"), with: dynamic, refused: unimplemented10},
		}},
		"Timeout": {cases: []fieldCase{{value: uint32(5)}, {value: uint32(5), with: dynamic, refused: unimplemented10}}},
		"Dynamic": {cases: []fieldCase{{value: true, with: dynamic}, {value: true, refused: invalid10}}},
		"DynamicNodeProperties": {cases: []fieldCase{
			{value: lifetime10(0x2b), with: dynamic},
			{value: lifetime10(0x2d), with: dynamic, refused: unimplemented10},
			{value: lifetime10(0x2b), refused: invalid10},
			{value: nodeProperty10("supported-dist-modes", amqp10.Symbol("move")), with: dynamic},
			{value: nodeProperty10("supported-dist-modes", amqp10.Symbol("copy")), with: dynamic, refused: unimplemented10},
			{value: nodeProperty10("x-max-length", int32(1)), with: dynamic, refused: unimplemented10},
		}},
		"Capabilities": {TestATemporaryTopicServesEverySubscriberAndEndsWithItsConnection, []fieldCase{
			{value: symbols10{"queue", "unknown"}, answer: symbols10{"queue"}},
			{value: symbols10{"topic", "shared"}, refused: unimplemented10},
			{value: symbols10{"temporary-topic"}, refused: "amqp:not-found"},
		}},
	}
}

func sourceRules() map[string]fieldRule {
	topic := map[string]any{"Address": address10("/topic/t")}
	rules := terminusRules()
	add := func(field string, c fieldCase) {
		rules[field] = fieldRule{rules[field].effect, append(rules[field].cases, c)}
	}
	add("Timeout", fieldCase{value: uint32(5), with: topic, refused: unimplemented10})
	add("Capabilities", fieldCase{value: symbols10{"topic"}, with: map[string]any{"Address": address10("/queue/q")}, refused: invalid10})
	rules["DistributionMode"] = fieldRule{TestABrowserLeavesTheQueueAsItIs, []fieldCase{
		{value: amqp10.Symbol("move")}, {value: amqp10.Symbol("copy")}, {value: amqp10.Symbol("other"), refused: unimplemented10},
	}}
	rules["Filter"] = fieldRule{TestNoLocalSkipsTheSubscribersOwnMessages, []fieldCase{
		{value: noLocal10, with: topic}, {value: noLocal10, refused: unimplemented10},
		{value: selects10("n > 1"), with: topic}, {value: selects10("n > 1"), refused: unimplemented10},
		{value: append(selects10("n > 1"), filter10(uint64(0x468C00000004), "n < 5")...), with: topic, refused: invalid10},
		{value: filter10(amqp10.Symbol("rabbitmq:stream-filter"), "a"), refused: unimplemented10},
		{value: filter10(amqp10.Symbol("rabbitmq:stream-offset-spec"), "first"), with: topic, refused: unimplemented10},
		{value: filter10(amqp10.Symbol("amqp:sql-filter"), "a = 1"), refused: unimplemented10},
		{value: filter10(amqp10.Symbol("apache.org:legacy-amqp-topic-binding:string"), "a.#"), with: topic, refused: unimplemented10},
		{value: pairs10(amqp10.Symbol("f"), "not described"), refused: unimplemented10},
	}}
	rules["DefaultOutcome"] = fieldRule{
		cases: []fieldCase{{value: terminus(&wire.Rejected{})}, {value: terminus(&wire.Received{}), refused: invalid10}},
	}
	rules["Outcomes"] = fieldRule{cases: []fieldCase{
		{
			value:  symbols10{"amqp:accepted:list"},
			answer: symbols10{"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list", "amqp:modified:list"},
		},
		{value: symbols10{"other"}, refused: unimplemented10},
	}}
	return rules
}

func attachRules() map[string]fieldRule {
	hint := fieldRule{cases: []fieldCase{{value: symbols10{"unknown"}, answer: symbols10(nil)}}}
	kept := map[string]any{
		"Source":    terminus(&wire.Source{Address: address10("q"), Timeout: 5}),
		"Unsettled": amqp10.Append(nil, amqp10.Map{}),
	}
	distributed := terminus(&wire.Coordinator{Capabilities: symbols10{"amqp:distributed-transactions"}})
	return map[string]fieldRule{
		"Name":             {cases: []fieldCase{{value: "other"}}},
		"Handle":           {cases: []fieldCase{{value: uint32(7)}}},
		"Receiver":         {cases: []fieldCase{{value: false, answer: true}}},
		"SenderSettleMode": {cases: []fieldCase{{value: uint8(1)}, {value: uint8(3), refused: invalid10}}},
		"ReceiverSettleMode": {TestASenderThatAsksToSettleFirstDoes, []fieldCase{
			{value: uint8(1)},
			{value: uint8(2), refused: invalid10},
		}},
		"Source": {cases: []fieldCase{{value: []byte(nil), refused: "amqp:not-found"}}},
		"Target": {
			cases: []fieldCase{{value: distributed, with: map[string]any{"Receiver": false}, refused: unimplemented10}},
		},
		"Unsettled": {
			cases: []fieldCase{{value: kept["Unsettled"], with: kept}, {value: kept["Unsettled"], answer: []byte(nil)}},
		},
		"IncompleteUnsettled":  {cases: []fieldCase{{value: true, with: kept, refused: "amqp:resource-limit-exceeded"}}},
		"InitialDeliveryCount": {effect: TestCreditOfAPublisherCountsFromItsInitialCount},
		"MaxMessageSize":       {effect: TestAMessageAboveTheReceiversMaxSizeStaysInItsQueue},
		"OfferedCapabilities":  hint,
		"DesiredCapabilities":  hint,
		"Properties": {TestTheLinkPropertyPriorityOrdersConsumers, []fieldCase{
			{value: pairs10(amqp10.Symbol("paired"), true), answer: amqp10.Map(nil)},
			{value: pairs10(amqp10.Symbol("rabbitmq:priority"), "high"), refused: invalid10},
			{value: pairs10(amqp10.Symbol("rabbitmq:consumer-timeout"), uint32(60_000)), answer: amqp10.Map(nil)},
			{value: pairs10(amqp10.Symbol("rabbitmq:consumer-timeout"), int32(-1)), refused: "amqp:precondition-failed"},
			{value: pairs10(amqp10.Symbol("x-consumer-timeout-action"), "release"), answer: amqp10.Map(nil)},
		}},
	}
}

func TestEveryFieldOfALinkIsHonouredOrRefused(t *testing.T) {
	_, _, address := serve(t, nil)
	for typ, rules := range map[reflect.Type]map[string]fieldRule{
		reflect.TypeFor[wire.Attach](): attachRules(),
		reflect.TypeFor[wire.Source](): sourceRules(),
		reflect.TypeFor[wire.Target](): terminusRules(),
	} {
		for _, field := range reflect.VisibleFields(typ) {
			rule := rules[field.Name]
			if rule.effect == nil && rule.cases == nil {
				t.Errorf("%s.%s has no rule: honour it or refuse it, and add it here and to docs/amqp-reference.md", typ.Name(), field.Name)
			}
			for i, x := range rule.cases {
				t.Run(fmt.Sprint(typ.Name(), ".", field.Name, i), func(t *testing.T) {
					x.check(connectAs(t, address, t.Name()), typ, field.Name)
				})
			}
		}
	}
}

// check attaches a link with the test value in a field of its attach, source or target, as typ
// selects, and checks the broker's response.
func (x fieldCase) check(c *raw10, typ reflect.Type, field string) {
	source := &wire.Source{Address: address10("q")}
	target := &wire.Target{Address: address10("q")}
	attach := &wire.Attach{Name: "l", Receiver: typ.Name() != "Target", Source: terminus(source), Target: terminus(target)}
	changed := reflect.ValueOf(map[string]any{"Attach": attach, "Source": source, "Target": target}[typ.Name()]).Elem()
	for name, value := range x.with {
		changed.FieldByName(name).Set(reflect.ValueOf(value))
	}
	changed.FieldByName(field).Set(reflect.ValueOf(x.value))
	if typ.Name() != "Attach" {
		attach.Source, attach.Target = terminus(source), terminus(target)
	}
	if x.refused != "" {
		if e := c.refuses(attach); e.Condition != x.refused {
			c.t.Errorf("refused with %+v, want %s", e, x.refused)
		}
		return
	}
	c.send(0, attach)
	*attach = *expect[wire.Attach](c)
	if err := errors.Join(wire.Decode(attach.Source, source), wire.Decode(attach.Target, target)); err != nil {
		c.t.Fatalf("refused with %+v", errorIn(c.t, expect[wire.Detach](c).Error))
	}
	want := x.answer
	if want == nil {
		want = x.value
	}
	if got := changed.FieldByName(field).Interface(); !reflect.DeepEqual(got, want) {
		c.t.Errorf("the answer has %v, want %v", got, want)
	}
}

func TestTheLinkPropertyPriorityOrdersConsumers(t *testing.T) {
	_, _, address := serve(t, nil)
	c := connectAs(t, address, "c")
	for handle, priority := range []int32{1, 5} {
		c.send(0, &wire.Attach{
			Name:       fmt.Sprint(priority),
			Handle:     uint32(handle),
			Receiver:   true,
			Source:     terminus(&wire.Source{Address: address10("q")}),
			Properties: pairs10(amqp10.Symbol("rabbitmq:priority"), priority),
		})
		expect[wire.Attach](c)
		c.credit(uint32(handle), 0, 10, func(f *wire.Flow) { f.Echo = true })
		expect[wire.Flow](c)
	}
	sendsTo(t, address, "q", "a", "b", "c", "d")
	for range 4 {
		if x, body := c.delivery(); x.Handle != 1 {
			t.Errorf("%q goes to the lower priority", body)
		}
	}
}

func TestASenderThatAsksToSettleFirstDoes(t *testing.T) {
	c := dialRaw10(t, opened())
	c.send(0, &wire.Attach{Name: "l", ReceiverSettleMode: 1, Target: terminus(&wire.Target{Address: address10("q")})})
	expect[wire.Attach](c)
	expect[wire.Flow](c)
	c.message(0, 0, "x")
	if d := expect[wire.Disposition](c); d.Settled || !wire.Is(d.State, wire.CodeAccepted) {
		t.Errorf("the outcome is %+v", d)
	}
}

func TestAnUnknownMessageFormatIsRefused(t *testing.T) {
	c := dialRaw10(t, opened())
	c.publishes(0, "q", 0)
	c.transfer(&wire.Transfer{DeliveryID: wire.Some(0), MessageFormat: wire.Some(0x80013700)}, data10("a batch"))
	if e := errorIn(t, expect[wire.Detach](c).Error); e.Condition != unimplemented10 {
		t.Errorf("the link ends with %+v", e)
	}
}

// consumeRules check each field of basic.consume, on a channel with a queue q that holds a message.
var consumeRules = map[string]func(*testing.T, *amqp091.Channel){
	"Queue": func(t *testing.T, ch *amqp091.Channel) {
		_, err := ch.Consume("missing", "", false, false, false, false, nil)
		wantReplyCode(t, err, 404)
	},
	"ConsumerTag": func(t *testing.T, ch *amqp091.Channel) {
		in, err := ch.Consume("q", "tag", false, false, false, false, nil)
		wantReplyCode(t, err, 0)
		if (<-in).ConsumerTag != "tag" {
			t.Error("the delivery has another tag")
		}
	},
	"NoLocal": func(t *testing.T, ch *amqp091.Channel) { // ignored: libraries set it by default and expect their own messages
		in, err := ch.Consume("q", "", false, false, true, false, nil)
		wantReplyCode(t, err, 0)
		<-in
	},
	"NoAck": func(t *testing.T, ch *amqp091.Channel) {
		in, err := ch.Consume("q", "", true, false, false, false, nil)
		wantReplyCode(t, errors.Join(err, (<-in).Ack(false)), 0)
		if ch.Qos(1, 0, false) == nil {
			t.Error("the delivery can be acknowledged")
		}
	},
	"Exclusive": func(t *testing.T, ch *amqp091.Channel) {
		_, err := ch.Consume("q", "", false, true, false, false, nil)
		wantReplyCode(t, err, 0)
		_, err = ch.Consume("q", "", false, false, false, false, nil)
		wantReplyCode(t, err, 403)
	},
	"NoWait": func(t *testing.T, ch *amqp091.Channel) { // a consume-ok would be taken for the answer to basic.qos
		_, err := ch.Consume("q", "", false, false, false, true, nil)
		wantReplyCode(t, errors.Join(err, ch.Qos(1, 0, false)), 0)
	},
	"Arguments": func(t *testing.T, ch *amqp091.Channel) {
		_, err := ch.Consume("q", "", false, false, false, false, amqp091.Table{
			"x-priority":              int32(1),
			"x-consumer-timeout":      int32(60_000),
			"x-cancel-on-ha-failover": true,
			"x-filter-jms-selector":   "",
			"label":                   "any",
		})
		wantReplyCode(t, err, 0)
	},
}

func wantReplyCode(t *testing.T, err error, code int) {
	t.Helper()
	var e *amqp091.Error
	if (code == 0 && err != nil) || (code != 0 && (!errors.As(err, &e) || e.Code != code)) {
		t.Fatalf("got %v, want reply code %d", err, code)
	}
}

func TestEveryFieldOfBasicConsumeIsHonouredOrRefused(t *testing.T) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[wire091.BasicConsume]()) {
		t.Run(field.Name, func(t *testing.T) {
			if consumeRules[field.Name] == nil {
				t.Fatal("it has no rule: honour it or refuse it, and add it here and to docs/amqp-reference.md")
			}
			_, _, address := serve(t, nil)
			ch := channel(t, dial(t, address))
			_, err := ch.QueueDeclare("q", true, false, false, false, nil)
			wantReplyCode(t, errors.Join(err, ch.PublishWithContext(t.Context(), "", "q", false, false, amqp091.Publishing{})), 0)
			consumeRules[field.Name](t, ch)
		})
	}
}

func TestConsumeArgumentsWithoutEffectAreRefused(t *testing.T) {
	_, _, address := serve(t, nil)
	sendsTo(t, address, "q", "x")
	for key, value := range (amqp091.Table{
		"x-selector": "a = 1", "x-filter-jms-selector": "a = 1", "x-filter-no-consume": true, "x-credit": amqp091.Table{"credit": int32(1)},
		"x-stream-offset": "first", "x-stream-filter": "a", "x-stream-match-unfiltered": true, "x-priority": "high",
	}) {
		_, err := channel(t, dial(t, address)).Consume("q", "", false, false, false, false, amqp091.Table{key: value})
		wantReplyCode(t, err, 406)
		if !strings.Contains(err.Error(), key) {
			t.Errorf("%v does not name %s", err, key)
		}
	}
}
