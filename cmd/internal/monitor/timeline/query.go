package timeline

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/monitor/tracing"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
)

// The limits of a search.
const (
	// MessagesDefault and MessagesMax are the usual and the largest number of messages in a result.
	MessagesDefault  = 20
	MessagesMax      = 10_000
	eventsMax        = 100_000  // shared equally by the messages of a result
	bodyBytesMax     = 16 << 20 // a result takes no further body after this many bytes
	selectorBytesMax = 4096
	searchTimeMax    = 5 * time.Minute
)

// kindNames are the names of the kinds of event in the API.
var kindNames = [...]string{
	core.IncidentPublished:      "published",
	core.IncidentRefused:        "refused",
	core.IncidentDuplicate:      "duplicate",
	core.IncidentUnroutable:     "unroutable",
	core.IncidentDelayed:        "delayed",
	core.IncidentEnqueued:       "enqueued",
	core.IncidentDelivered:      "delivered",
	core.IncidentAcknowledged:   "acknowledged",
	core.IncidentRequeued:       "requeued",
	core.IncidentRejected:       "rejected",
	core.IncidentExpired:        "expired",
	core.IncidentDropped:        "dropped",
	core.IncidentDeadLettered:   "dead-lettered",
	core.IncidentPurged:         "purged",
	core.IncidentDeleted:        "deleted",
	core.IncidentMoved:          "moved",
	core.IncidentLeft:           "left",
	core.IncidentArrived:        "arrived",
	core.IncidentWaiting:        "waiting",
	core.IncidentUnacknowledged: "unacknowledged",
	core.IncidentPending:        "pending",
}

// Outcomes lists the kinds of event by which a search can select.
const Outcomes = "unroutable, refused, duplicate, expired, dropped, rejected, dead-lettered, purged, deleted, moved, " +
	"requeued, acknowledged, unacknowledged, waiting"

// kindSet has a bit for each kind of incident.
type kindSet uint32

func (s kindSet) has(k core.IncidentKind) bool { return s&(1<<k) != 0 }

func parseOutcomes(text string) (set kindSet, err error) {
	for name := range strings.SplitSeq(text, ",") {
		if name = strings.TrimSpace(name); slices.Contains(strings.Split(Outcomes, ", "), name) {
			set |= 1 << slices.Index(kindNames[:], name)
		} else if text != "" {
			return 0, fmt.Errorf("unknown outcome %q: use %s", name, Outcomes)
		}
	}
	return set, nil
}

// ref names a message by its group and the location of its record. All replicas of a group have the
// same log, and so the same locations.
type ref struct {
	group uint64
	loc   message.Loc
}

func (r ref) String() string { return fmt.Sprintf("%d-%x", r.group, uint64(r.loc)) }

func parseRef(text string) (r ref, err error) {
	if _, err := fmt.Sscanf(text, "%d-%x", &r.group, &r.loc); err != nil || r.String() != text {
		return ref{}, fmt.Errorf("%.50q is not a reference from the result of a search", text)
	}
	return r, nil
}

// Validate returns the first mistake in a search, or nil.
func Validate(s api.MessageSearch) error {
	for name, text := range s.Texts() {
		if len(*text) > selectorBytesMax {
			return fmt.Errorf("%s is longer than %d bytes", name, selectorBytesMax)
		}
	}
	trace, err := hex.DecodeString(s.TraceID)
	switch {
	case s.TraceID != "" && (err != nil || len(trace) != 16):
		return fmt.Errorf("the trace id %q does not consist of 32 hexadecimal digits", s.TraceID)
	case s.Header != "" && strings.Index(s.Header, "=") < 1:
		return fmt.Errorf("the header %q is not NAME=VALUE", s.Header)
	case topic.CheckWildcards(s.Topic) != "":
		return fmt.Errorf("the topic %q is no valid filter: %s", s.Topic, topic.CheckWildcards(s.Topic))
	case s.Limit < 0 || s.Limit > MessagesMax:
		return fmt.Errorf("the limit %d is out of range: expected 1 to %d", s.Limit, MessagesMax)
	case s.Since < 0 || s.Until < 0:
		return errors.New("a time is before 1970")
	case s.Until != 0 && s.Until < s.Since:
		return errors.New("the search ends before it begins: exchange since and until")
	}
	if _, err := parseRef(s.After); s.After != "" && err != nil {
		return err
	}
	_, err = parseOutcomes(s.Outcome)
	return cmp.Or(err, validateAddress(&s))
}

// readsRecords reports whether a search has a condition on the messages' content.
func readsRecords(s *api.MessageSearch) bool {
	return cmp.Or(s.ID, s.CorrelationID, s.DedupID, s.TraceID, s.Header, s.RoutingKey, s.Exchange, s.Topic) != ""
}

// commandMatch says which of a search's ids a publish command has. The message's record may lack
// them.
type commandMatch struct{ dedupID, traceID bool }

func matchCommand(s *api.MessageSearch, dedupID, trace []byte) commandMatch {
	return commandMatch{
		dedupID: s.DedupID != "" && string(dedupID) == s.DedupID,
		traceID: s.TraceID != "" && len(trace) > 0 && strings.EqualFold(tracing.ID(string(trace)), s.TraceID),
	}
}

// matches reports whether a record meets a search's conditions on the content.
func matches(s *api.MessageSearch, r *message.Record, command commandMatch) bool {
	p := r.Properties
	if s.ID != "" && string(message.Text(p, message.PropMessageID)) != s.ID {
		return false
	}
	name, value, _ := strings.Cut(s.Header, "=")
	return (s.CorrelationID == "" || string(message.Text(p, message.PropCorrelationID)) == s.CorrelationID) &&
		(s.RoutingKey == "" || string(r.RoutingKey) == s.RoutingKey) &&
		(s.Header == "" || hasHeader(p, name, value)) &&
		(s.Exchange == "" || string(r.Exchange) == s.Exchange || (len(r.Exchange) == 0 && s.Exchange == "amq.default")) &&
		(s.Topic == "" || hasTopic(r, s.Topic)) &&
		(s.DedupID == "" || command.dedupID || hasHeader(p, dedupHeaders[0], s.DedupID) || hasHeader(p, dedupHeaders[1], s.DedupID)) &&
		(s.TraceID == "" || command.traceID || hasTrace(p, "traceparent", s.TraceID) || hasTrace(p, "MT-Activity-Id", s.TraceID))
}

// dedupHeaders are the headers that may have a message's deduplication id.
var dedupHeaders = [...]string{"x-deduplication-header", "x-dedup-id"}

// hasTopic reports whether an MQTT subscription with a filter would get a message.
func hasTopic(r *message.Record, filter string) bool {
	return len(r.Exchange) > 0 && topic.Filter{Text: filter}.Matches(core.TopicOf(r))
}

// headerText returns a header's value as text, or nil if there is no such header.
func headerText(properties []byte, name string) []byte {
	const stringPrefix = 5 // the type and the length
	switch value := message.Header(properties, name); {
	case len(value) == 0:
		return nil
	case value[0] == 'S' || value[0] == 'x':
		return value[stringPrefix:]
	default:
		return fmt.Append(nil, message.Value(value))
	}
}

func hasHeader(properties []byte, name, value string) bool {
	text := headerText(properties, name)
	return text != nil && string(text) == value
}

// hasTrace reports whether a header of the form VERSION-TRACE-SPAN-FLAGS names a trace.
func hasTrace(properties []byte, name, id string) bool {
	_, rest, _ := bytes.Cut(headerText(properties, name), []byte("-"))
	return len(rest) >= len(id) && strings.EqualFold(string(rest[:len(id)]), id)
}

func instant(millis int64) string {
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05.000Z")
}
