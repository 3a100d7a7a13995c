package management

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/understudy-mq/understudy/amqp/convert"
	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/timeline"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// This file answers a search for single messages at a replica, which has their records in its log.

// The share of a search that a replica does for one query.
const (
	holdingPortions  = 64
	holdingReadBytes = 32 << 20
)

// delayedPayloadBytes is how much of a delayed message's body a listing shows.
const delayedPayloadBytes = 2000

var holdingsAt = groups.NewServedQuery[holdingRequest, holdingsFound]("holdings")

type holdingRequest struct {
	Search                                core.HoldingSearch
	ID, CorrelationID, Header, RoutingKey string
	Handles                               []string // sorted; if not empty, only these messages
	Rows                                  int      // the most rows to return
	To                                    string   // the destination, if the rows are to be moved
	Content                               bool     // add each message's properties and the start of its body
	Encoded                               bool     // add each complete message
}

type holdingsFound struct {
	Rows    []holdingRow
	Next    core.HoldingPlace
	OK      bool   // the group has the vhost and the queue
	Refusal string // why the user may not read the queue
}

type holdingRow struct {
	api.HeldMessage
	Place         core.HoldingState
	Number, Delay uint64
	Key           string // with which a delayed exchange will route it
	Head          []byte // for entry.Move
	Content       asJSON[*api.Message]
	Encoded       *api.EncodedMessage
}

func (r *holdingRow) encodedBytes() int {
	if r.Encoded == nil {
		return 0
	}
	return len(r.Encoded.Properties) + len(r.Encoded.Body)
}

// holdingStates are the names of the states in the API.
var holdingStates = [...]string{
	core.HoldingReady: "ready", core.HoldingUnacked: "unacknowledged", core.HoldingRetry: "retry", core.HoldingDelayed: "delayed",
	core.HoldingLetter: "dead-letter", core.HoldingInTransit: "in-transit", core.HoldingScheduled: "scheduled",
}

// holdingReader is the state of one query.
type holdingReader struct {
	holdingRequest
	cluster     *Cluster
	replica     *groups.Replica
	conditions  api.MessageSearch
	maker       core.Handles
	found       holdingsFound
	groupSource string // of the queue To
	read, kept  int    // the bytes of all examined records, and of those in the result
}

// readHoldings continues a search, until it has enough rows or has done its share of work.
func (c *Cluster) readHoldings(r *groups.Replica, x holdingRequest) (holdingsFound, error) {
	s := &holdingReader{holdingRequest: x, cluster: c, replica: r}
	s.conditions = api.MessageSearch{ID: x.ID, CorrelationID: x.CorrelationID, Header: x.Header, RoutingKey: x.RoutingKey}
	p := newPace()
	for range holdingPortions {
		list, next, err := s.portion(s.Search.From)
		if err != nil || !s.found.OK {
			return s.found, err
		}
		for i := range list {
			if s.full() {
				next = list[i].Before
				break
			}
			if err := s.examine(&list[i]); err != nil {
				return s.found, err
			}
			p.pauseIfDue()
		}
		s.Search.From = next
		s.found.Next = next
		if next.Ended || s.full() {
			break
		}
		p.pauseIfDue()
	}
	return s.found, nil
}

func (s *holdingReader) full() bool {
	return len(s.found.Rows) >= s.Rows || s.read >= holdingReadBytes || s.kept >= peekBytesMax
}

func (s *holdingReader) portion(from core.HoldingPlace) (list []core.Holding, next core.HoldingPlace, err error) {
	search := s.Search
	search.From = from
	err = s.cluster.view(s.replica, func(m *core.View) {
		s.found.Refusal = m.ReportsRefusal(search.Vhost, search.Queue, search.Barred)
		s.maker = m.Handles(search.Vhost)
		to, _ := m.Queue(search.Vhost, s.To)
		s.groupSource = to.GroupSource()
		list, next, s.found.OK = m.Holdings(search, rowsAtOnce)
	})
	return list, next, err
}

// examine adds a message to the result if it is selected. A record that cannot be read is an error
// unless its message has left meanwhile, because the search would otherwise pass for complete.
func (s *holdingReader) examine(x *core.Holding) error {
	failure := s.add(x)
	if failure == nil {
		return nil
	}
	now, _, err := s.portion(x.Before)
	if err == nil && slices.ContainsFunc(now, func(y core.Holding) bool { return y.Number == x.Number }) {
		return fmt.Errorf("reading a message: %w", failure)
	}
	return err
}

func (s *holdingReader) add(x *core.Holding) error {
	record, err := s.cluster.groups.Content(s.replica.ID, x.Loc, x.Size)
	if err != nil {
		return err
	}
	s.read += len(record)
	var r message.Record
	if err := message.ParseRecord(record, &r); err != nil || !timeline.Matches(&s.conditions, &r) {
		return err
	}
	row := holdingRow{Place: x.State, Number: x.Number, Delay: x.Delay, Key: x.Key, HeldMessage: api.HeldMessage{
		Handle: s.maker.Of(x.Queue, x.Number, record), State: holdingStates[x.State], Queue: x.Queue, Exchange: x.Exchange, Due: x.Due,
		ID:            string(message.Text(r.Properties, message.PropMessageID)),
		CorrelationID: string(message.Text(r.Properties, message.PropCorrelationID)),
		RoutingKey:    cmp.Or(x.Key, string(r.RoutingKey)), Bytes: r.BodySize,
	}}
	if _, listed := slices.BinarySearch(s.Handles, row.Handle); !listed && len(s.Handles) > 0 {
		return nil
	}
	if s.To != "" {
		row.Head = x.HeadFor(s.To, s.groupSource, record)
		s.kept += len(row.Head)
	}
	if s.Content {
		content, _, err := s.cluster.peek(s.replica.ID, &x.MessageInfo, record, delayedPayloadBytes)
		if err != nil {
			return err
		}
		row.Content.value = &content
		s.kept += len(r.Properties) + len(content.Payload)
	}
	if s.Encoded {
		if row.Encoded, err = s.encode(x, r); err != nil {
			return err
		}
		s.kept += row.encodedBytes()
	}
	s.found.Rows = append(s.found.Rows, row)
	return nil
}

func (s *holdingReader) encode(x *core.Holding, r message.Record) (*api.EncodedMessage, error) {
	parts, _, err := s.cluster.readParts(s.replica.ID, x.Parts, math.MaxInt)
	if err != nil {
		return nil, err
	}
	if r.Form == message.FormSections {
		convert.Body(&r, parts)
	} else {
		r.Body = slices.Concat(append(parts, r.Body)...)
	}
	extra := *cmp.Or(x.Extra, &core.Extra{})
	extra.Waited = extra.Waited || x.State == core.HoldingDelayed
	core.Render(&r, &extra)
	var hidden []any
	for _, key := range x.BCC {
		hidden = append(hidden, key)
	}
	if hidden != nil {
		r.Properties = message.AddHeader(r.Properties, "BCC", hidden)
	}
	return &api.EncodedMessage{RoutingKey: r.RoutingKey, Properties: r.Properties, Body: r.Body}, nil
}
