package v10

import (
	"strings"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/v10/wire"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// outcome is how a consumer settles a delivery.
type outcome struct {
	entry.Outcome
	until    int64  // when the message becomes available again, in Unix milliseconds
	remarks  string // annotations of a modified outcome, as an encoded AMQP 0-9-1 table
	declined bool   // undeliverable-here was set without delivery-failed
}

// releasedOutcome is the default-outcome of a source that names none.
var releasedOutcome = outcome{Outcome: entry.Released}

// keyDeliveryTime is the annotation with the time at which a message is to be redelivered.
const keyDeliveryTime = "x-opt-delivery-time"

// deferralTokens is the property of a flow with which RabbitMQ 4.4 delivers messages before that time.
const deferralTokens = "rabbitmq:deferral-tokens"

// claimsDeferred reports whether a flow has deferralTokens.
func claimsDeferred(x *wire.Flow) bool {
	if len(x.Properties) == 0 {
		return false
	}
	parsed, _ := amqp10.Parse(x.Properties) // other properties are ignored, even malformed ones
	properties, _ := parsed.(amqp10.Map)
	_, claims := properties.Get(deferralTokens)
	return claims
}

// remarksMax is how many bytes of annotations the state machine keeps with a message.
const remarksMax = 16 << 10

// command returns the command that settles d with this outcome.
func (x outcome) command(d delivery) entry.Modify {
	cmd := entry.Modify{
		Settle: entry.Settle{Ref: entry.Ref{Channel: d.channel}, Outcome: x.Outcome, First: d.tag, Last: d.tag},
		Until:  x.until,
	}
	if x.remarks != "" {
		cmd.Remarks = []byte(x.remarks)
	}
	return cmd
}

// settle settles one delivery with an outcome.
func (r *receiver) settle(d delivery, how outcome) {
	if d.tag == browsedTag {
		return
	}
	if endpoint.OfStream(d.tag) { // a stream keeps its messages, whatever the outcome
		r.shared.readers.Settle(how.Outcome, d.channel, d.tag, false, false)
		return
	}
	if how.remarks == "" {
		r.session.Settle(d.channel, how.Outcome, false, d.tag, d.tag)
		return
	}
	cmd := how.command(d)
	r.session.Do(&cmd)
}

// outcomeOf decodes a delivery state. terminal is false if the state is not an outcome.
func outcomeOf(state []byte) (how outcome, terminal bool, f *fault) {
	if state == nil {
		return outcome{}, false, nil
	}
	code, list, _, err := wire.Split(state)
	if err != nil {
		return outcome{}, false, malformed(err)
	}
	switch code {
	case wire.CodeAccepted:
		return outcome{Outcome: entry.Accepted}, true, nil
	case wire.CodeRejected:
		return outcome{Outcome: entry.Rejected}, true, nil
	case wire.CodeReleased:
		return outcome{Outcome: entry.Released}, true, nil
	case wire.CodeReceived:
		return outcome{}, false, nil
	case wire.CodeModified:
		how, f := modified(list)
		return how, f == nil, f
	}
	return outcome{}, false, refuse(notImplemented, "the delivery state %v is not implemented", code)
}

// modified decodes a modified outcome and its annotations.
func modified(list []byte) (how outcome, f *fault) {
	var m wire.Modified
	if err := wire.DecodeList(list, &m); err != nil {
		return how, malformed(err)
	}
	switch {
	case m.UndeliverableHere:
		how.Outcome = entry.Rejected
		how.declined = !m.DeliveryFailed
	case m.DeliveryFailed:
		how.Outcome = entry.Modified
	default:
		how.Outcome = entry.Released
	}
	if m.MessageAnnotations == nil {
		return how, nil
	}
	value, err := amqp10.Parse(m.MessageAnnotations)
	if err != nil {
		return how, malformed(err)
	}
	said, _ := value.(amqp10.Map)
	for _, p := range said {
		if key, _ := amqp10.Text(p.Key); !strings.HasPrefix(key, "x-") {
			return how, refuse(invalidField, "the annotation %q of a modified outcome must begin with 'x-'", key)
		}
	}
	table := convert.Remarks(said, remarksMax/2-len(message.AppendTable(nil, convert.Table(said))))
	if len(table) > 0 {
		how.remarks = string(message.AppendTable(nil, table))
	}
	if len(how.remarks) > remarksMax {
		return how, refuse(limitExceeded, "the annotations of a modified outcome have %d bytes; the limit is %d",
			len(how.remarks), remarksMax)
	}
	at, _ := table.Get(keyDeliveryTime)
	how.until, _ = message.Integer(at)
	if exact, _ := said.Get(keyDeliveryTime); at != nil {
		if stamp, ok := exact.(amqp10.Timestamp); ok {
			how.until = int64(stamp)
		}
	}
	return how, nil
}
