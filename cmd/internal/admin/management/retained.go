package management

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"iter"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/topic"
	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

// This file searches MQTT's retained messages. The permissions are those of package session.

// retainedPortions is the number of portions that a replica examines for one query, so that a search
// with few matches needs few requests between nodes.
const retainedPortions = 64

var retainedAt = groups.NewServedQuery[retainedRequest, retainedFound]("retained-messages")

type retainedRequest struct {
	Search   core.RetainedSearch
	Rows     int  // the most rows to return
	Details  bool // read each message's QoS from the log
	Content  bool // also read its properties, and Truncate bytes of its payload
	Truncate int
}

type retainedFound struct {
	Rows []retainedRow
	Next string // where the search continues; "" at the end
	OK   bool   // the group has the vhost
}

type retainedRow struct {
	core.RetainedInfo
	QoS     uint8
	Content asJSON[*api.Message]
}

// readRetained continues a search in a replica, until it has enough rows or has done its share of work.
func (c *Cluster) readRetained(r *groups.Replica, x retainedRequest) (found retainedFound, err error) {
	p := newPace()
	for i, bytes := 0, 0; i < retainedPortions; i++ {
		var portion core.RetainedPortion
		if err := c.view(r, func(m *core.View) { portion, found.OK = m.Retained(x.Search, rowsAtOnce) }); err != nil {
			return found, err
		}
		for _, info := range portion.Messages {
			row := retainedRow{RetainedInfo: info}
			read, err := c.completeRetained(r.ID, &row, &x)
			if err != nil {
				return found, fmt.Errorf("reading a retained message: %w", err)
			}
			if x.Search.Matches(row.Topic) {
				found.Rows = append(found.Rows, row)
			}
			bytes += read + len(row.Topic)
			if len(found.Rows) >= x.Rows || bytes >= peekBytesMax {
				found.Next = info.After
				return found, nil
			}
		}
		found.Next = portion.Next
		if found.Next == "" {
			break
		}
		x.Search.From = found.Next
		p.pauseIfDue()
	}
	return found, nil
}

// completeRetained adds the fields that only the log has to a row, as far as the request needs them.
// It returns the bytes read.
func (c *Cluster) completeRetained(group uint64, row *retainedRow, x *retainedRequest) (read int, err error) {
	if row.Topic != "" && !x.Details {
		return 0, nil
	}
	b, err := c.groups.Content(group, row.Loc, row.Size)
	if err != nil {
		return 0, err
	}
	var record message.Record
	if err := message.ParseRecord(b, &record); err != nil {
		return 0, err
	}
	if row.Topic == "" {
		row.Topic = core.TopicOf(&record)
	}
	row.QoS = core.QoSOf(&record)
	if x.Content {
		stored := core.MessageInfo{Content: core.Content{Loc: row.Loc, Size: row.Size, Parts: row.Parts}}
		content, _, err := c.peek(group, &stored, b, x.Truncate)
		row.Content.value = &content
		return len(b), err
	}
	return len(b), nil
}

// retainedSearch is a caller's search of retained messages.
type retainedSearch struct {
	retainedRequest
	cluster *Cluster
	access  *auth.Access
}

// searchRetained validates a selection, and checks that the user may enter the vhost. The caller must
// check the permissions for the search.
func (c *Cluster) searchRetained(ctx context.Context, user, vhost string, x api.RetainedSelection) (*retainedSearch, error) {
	if err := checkSelection(x); err != nil {
		return nil, err
	}
	from, err := base64.RawURLEncoding.DecodeString(x.After)
	if err != nil {
		return nil, errors.New("after must be the field next of an earlier response")
	}
	c = c.scoped(ctx)
	access, err := c.enter(ctx, user, vhost)
	s := &retainedSearch{cluster: c, access: access}
	s.Search = core.RetainedSearch{
		Vhost: vhost, Exchange: cmp.Or(x.Exchange, c.cfg.MQTTExchange), Filter: cmp.Or(x.Topic, x.Filter), From: string(from),
	}
	return s, cmp.Or(c.Err(), err)
}

func checkSelection(x api.RetainedSelection) error {
	text := x.Topic + x.Filter
	switch {
	case x.Topic != "" && x.Filter != "":
		return errors.New("give either a topic or a filter, and not both")
	case len(text) > math.MaxUint16 || !utf8.ValidString(text) || strings.Contains(text, "\x00"):
		return fmt.Errorf("%.100q is no topic or filter: use at most %d bytes of UTF-8, without NUL", text, math.MaxUint16)
	case strings.ContainsAny(x.Topic, "+#"):
		return fmt.Errorf("the topic %.100q has a wildcard: give it as a filter", x.Topic)
	}
	if rule := topic.CheckWildcards(x.Filter); rule != "" {
		return fmt.Errorf("invalid topic filter %.100q: %s", x.Filter, rule)
	}
	return nil
}

// mayList returns an error unless the user may see the search's results.
func (s *retainedSearch) mayList() error {
	if text := session.MayListRetained(s.access, &s.Search); text != "" {
		return api.Forbidden{Err: errors.New(text + ": use a filter to which the user may subscribe")}
	}
	return nil
}

// portions returns the rest of the search's results that the user may see. An error ends them.
func (s *retainedSearch) portions(ctx context.Context) iter.Seq2[[]retainedRow, error] {
	return func(yield func([]retainedRow, error) bool) {
		p := newPace()
		for more := true; more; more = s.Search.From != "" {
			found := askPaced(s.cluster, p, s.Search.Vhost, retainedAt, s.retainedRequest)
			err := cmp.Or(s.cluster.Err(), ctx.Err())
			if err == nil && !found.OK {
				err = api.Unavailable{Err: fmt.Errorf("vhost '%s' is being created, moved or deleted: try again", s.Search.Vhost)}
			}
			if err != nil {
				yield(nil, err)
				return
			}
			var rows []retainedRow
			for _, row := range found.Rows {
				if session.MayShowRetained(s.access, &s.Search, row.Topic) {
					rows = append(rows, row)
				}
			}
			s.Search.From = found.Next
			if len(rows) > 0 && !yield(rows, nil) {
				return
			}
		}
	}
}

// only returns the message of a search for one topic, or nil.
func (s *retainedSearch) only(ctx context.Context) (*retainedRow, error) {
	s.Rows = 1
	for rows, err := range s.portions(ctx) {
		if err != nil {
			return nil, err
		}
		return &rows[0], nil
	}
	return nil, nil
}

func (s *retainedSearch) notFound() error {
	return api.NotFound{Err: fmt.Errorf("the topic %.255q has no retained message in vhost '%s'", s.Search.Filter, s.Search.Vhost)}
}

// cursor returns the text with which a client continues a search after the row. Only a row that the
// user may see gives one, because it contains the topic.
func (x *retainedRow) cursor() string { return base64.RawURLEncoding.EncodeToString([]byte(x.After)) }

func (x *retainedRow) message() api.RetainedMessage {
	m := api.RetainedMessage{Topic: x.Topic, PayloadBytes: x.Body, QoS: x.QoS, User: x.User}
	if x.Expires != 0 {
		m.ExpiresAt = new(x.Expires)
	}
	return m
}

// RetainedMessages lists up to count retained messages, ordered by their topics level by level; fewer
// if the topics are very long.
func (c *Cluster) RetainedMessages(ctx context.Context, user, vhost string, x api.RetainedSelection, count int) (api.RetainedPage, error) {
	page := api.RetainedPage{Messages: []api.RetainedMessage{}}
	s, err := c.searchRetained(ctx, user, vhost, x)
	if err != nil {
		return page, err
	}
	if err := s.mayList(); err != nil {
		return page, err
	}
	s.Details = true
	s.Rows = count + 1 // the last one shows that the page is not the last
	var last retainedRow
	bytes := 0
	for rows, err := range s.portions(ctx) {
		if err != nil {
			return page, err
		}
		for _, row := range rows {
			if len(page.Messages) == count || bytes >= peekBytesMax {
				page.Next = last.cursor()
				return page, nil
			}
			page.Messages = append(page.Messages, row.message())
			bytes += len(row.Topic)
			last = row
		}
	}
	return page, nil
}

// RetainedContent returns the retained message of x.Topic, with up to truncate bytes of its payload.
func (c *Cluster) RetainedContent(
	ctx context.Context, user, vhost string, x api.RetainedSelection, truncate int,
) (*api.RetainedContent, error) {
	s, err := c.searchRetained(ctx, user, vhost, x)
	if err != nil {
		return nil, err
	}
	if err := s.mayList(); err != nil {
		return nil, err
	}
	s.Details = true
	s.Content = true
	s.Truncate = truncate
	row, err := s.only(ctx)
	if row == nil {
		return nil, cmp.Or(err, s.notFound())
	}
	home, _ := c.o.Node.VhostHome(vhost)
	if err := c.awaitStandby(home.Group, vhost); err != nil {
		return nil, err
	}
	m := row.Content.value
	return &api.RetainedContent{
		RetainedMessage: row.message(), Properties: m.Properties, Payload: m.Payload, PayloadEncoding: m.PayloadEncoding,
	}, nil
}
