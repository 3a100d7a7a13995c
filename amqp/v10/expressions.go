package v10

import (
	"log/slog"
	"slices"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/amqp/endpoint"
	"github.com/understudy-mq/understudy/amqp/internal/expression"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/core/message/amqp10"
	"github.com/understudy-mq/understudy/internal/limits"
	"github.com/understudy-mq/understudy/session"
)

// expressionKind describes one kind of AMQP filter expression that a stream's consumer may use.
type expressionKind struct {
	name  amqp10.Symbol
	code  uint64
	parse func(any) (expression.Filter, error)
}

var expressionKinds = []expressionKind{
	{"amqp:properties-filter", 0x173, expression.Properties},
	{"amqp:application-properties-filter", 0x174, expression.ApplicationProperties},
	{"amqp:sql-filter", 0x120, expression.SQL},
}

// expressionCapabilities are the capabilities with which the broker announces filter expressions on
// links that consume a stream.
var expressionCapabilities = []amqp10.Symbol{"AMQP_FILTEX_PROP_V1_0", "AMQP_FILTEX_SQL_V1_0"}

func (l *inLink) addExpression(kind expressionKind, value any) *fault {
	f, err := kind.parse(value)
	if err != nil {
		return refuse(invalidField, "%v", err)
	}
	l.expressions = append(l.expressions, f)
	return nil
}

// requireStream makes sure that filter expressions are used only on a stream, even if this node
// does not know the queue yet. It adds the default stream offset to the consumer's arguments, which
// the state machine refuses for any other queue.
func (l *inLink) requireStream() {
	const offset = "x-stream-offset"
	if l.expressions != nil && !slices.ContainsFunc(l.asks, func(f message.Field) bool { return f.Key == offset }) {
		l.asks = append(l.asks, message.Field{Key: offset, Value: "next"})
	}
}

// filteringSession is a session whose stream readers skip unwanted messages.
type filteringSession struct {
	endpoint.Session
	wanted expression.Filter
	log    *slog.Logger
}

func (s filteringSession) Read(e *session.Event) session.Reader {
	return &filteringReader{Reader: s.Session.Read(e), of: s}
}

type filteringReader struct {
	session.Reader
	of   filteringSession
	list []message.Numbered
	head []byte // scratch buffer for the encoded sections
}

// skippedPerTurn is how many non-matching messages a filtered stream consumer skips before other
// consumers are served.
const skippedPerTurn = 256

// Next implements session.Reader. It may return no messages before the end of the stream, if all
// that it examined were filtered out. Await then reports that there are more.
func (r *filteringReader) Next(limit int) ([]message.Numbered, error) {
	r.list = r.list[:0]
	for seen := 0; len(r.list) == 0 && seen < skippedPerTurn; {
		list, err := r.Reader.Next(limit)
		if err != nil || len(list) == 0 {
			return nil, err
		}
		seen += len(list)
		for _, m := range list {
			if r.wants(m.Record) {
				r.list = append(r.list, m)
			}
		}
	}
	return r.list, nil
}

func (r *filteringReader) Passed() uint64 { return session.Passed(r.Reader) }

// wants evaluates the filter on the sections that the client would receive.
func (r *filteringReader) wants(record []byte) bool {
	var rec message.Record
	if message.ParseRecord(record, &rec) != nil {
		return true // the sender reports the corrupt record when it tries to send it
	}
	if cap(r.head) > headKept {
		r.head = nil
	}
	r.head = convert.Sections(r.head[:0], &rec, nil, convert.Delivery{})
	var m expression.Message
	if amqp10.ParseSections(r.head, &m.Head) != nil {
		return false
	}
	wanted := r.of.wanted(&m)
	if m.GaveUp {
		limits.LikeSteps.Report(r.of.log, "the SQL filter of a stream consumer")
	}
	return wanted
}
