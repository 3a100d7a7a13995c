package management

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/understudy-mq/understudy/cmd/internal/api"
	"github.com/understudy-mq/understudy/cmd/internal/cluster/groups"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/session"
)

// These bound the records that a listing of message groups reads, and the size of its response.
const (
	messageGroupsListed = 10 // in each of the two lists
	groupKeyBytesShown  = 256
)

var messageGroupsAt = groups.NewServedQuery[messageGroupsRequest, messageGroupsFound]("message-groups")

type messageGroupsRequest struct {
	Vhost, Queue string
	Barred       core.ReportSet // the broker's reports that the user may not read
}

type messageGroupsFound struct {
	Groups  asJSON[*api.MessageGroups] // nil unless the queue exists and has message groups
	Refusal string                     // why the user may not read the queue
}

// MessageGroups lists the largest and the longest-blocked message groups of a queue. A key is part of a
// message, so the rules of PeekMessages apply.
func (c *Cluster) MessageGroups(ctx context.Context, user, vhost, queue string) (api.MessageGroups, error) {
	access, err := c.reader(ctx, user, vhost, queue)
	if err != nil {
		return api.MessageGroups{}, err
	}
	found := ask(c, vhost, messageGroupsAt, messageGroupsRequest{vhost, queue, session.Barred(c.o.Reports, access, vhost)})
	list := found.Groups.value
	switch {
	case found.Refusal != "":
		return api.MessageGroups{}, api.Forbidden{Err: errors.New(found.Refusal)}
	case list == nil:
		return api.MessageGroups{}, api.NotFound{Err: fmt.Errorf("no queue '%s' with message groups in vhost '%s'", queue, vhost)}
	case len(list.Largest) == 0 && len(list.Blocked) == 0:
		return *list, nil
	}
	home, _ := c.o.Node.VhostHome(vhost)
	return *list, c.awaitStandby(home.Group, vhost)
}

func (c *Cluster) readMessageGroups(r *groups.Replica, x messageGroupsRequest) (found messageGroupsFound, err error) {
	var queue core.QueueInfo
	var largest, blocked []core.MessageGroupInfo
	err = c.view(r, func(m *core.View) {
		found.Refusal = m.ReportsRefusal(x.Vhost, x.Queue, x.Barred)
		queue, _ = m.Queue(x.Vhost, x.Queue)
		largest, blocked = m.MessageGroups(x.Vhost, x.Queue, messageGroupsListed)
	})
	if err != nil || found.Refusal != "" || queue.Groups == nil {
		return found, err
	}
	found.Groups.value = &api.MessageGroups{
		MessageGroupCounts: *messageGroupCounts(queue.Groups),
		Largest:            c.messageGroupRows(r.ID, queue.Groups.Source, largest),
		Blocked:            c.messageGroupRows(r.ID, queue.Groups.Source, blocked),
	}
	return found, nil
}

func messageGroupCounts(x *core.GroupsInfo) *api.MessageGroupCounts {
	if x == nil {
		return nil
	}
	return &api.MessageGroupCounts{KeySource: x.Source, InFlightLimit: x.InFlight, Groups: x.Groups, Held: x.Held, Keyless: x.Keyless}
}

// withoutIgnoredGroups returns a queue's arguments, without those of message groups that an older version
// has stored and ignored. An import would refuse them, or create a queue that delivers differently.
func withoutIgnoredGroups(q *core.QueueInfo) []byte {
	if q.Groups != nil {
		return q.Arguments
	}
	all, _ := message.ParseTable(q.Arguments) // the declare has validated them
	isOfGroups := func(f message.Field) bool {
		return f.Key == "x-message-group-key" || f.Key == "x-message-group-in-flight"
	}
	if !slices.ContainsFunc(all, isOfGroups) {
		return q.Arguments
	}
	return message.AppendTable(nil, slices.DeleteFunc(all, isOfGroups))
}

// messageGroupRows reads each group's key from its next message, in the log of a Raft group.
func (c *Cluster) messageGroupRows(raftGroup uint64, source string, list []core.MessageGroupInfo) []api.MessageGroup {
	rows := []api.MessageGroup{}
	for i := range list {
		x := &list[i]
		record, err := c.groups.Content(raftGroup, x.First.Loc, x.First.Size)
		if err != nil {
			continue // the message was consumed meanwhile
		}
		key, _ := x.First.GroupKey(source, record)
		row := api.MessageGroup{
			KeyBytes: len(key), Next: x.First.Number, Ready: x.Ready, Unacknowledged: x.Unacknowledged, Retrying: x.Retries,
		}
		row.Key, row.KeyEncoding = shownKey(key)
		if x.Since != 0 {
			row.BlockedSince = new(x.Since)
		}
		if h := x.Holder; h != nil {
			row.Holder = &api.MessageGroupHolder{
				ConsumerTag: h.Consumer, User: h.User, Owner: h.Owner, Session: orNull(h.Session), Away: h.Away,
				ChannelDetails: channelRef(h.Connection, h.Channel, h.Node, h.User),
			}
		}
		rows = append(rows, row)
	}
	return rows
}

// shownKey returns the start of a key as a text for JSON.
func shownKey(key []byte) (text, encoding string) {
	start := key[:min(len(key), groupKeyBytesShown)]
	if !utf8.Valid(key) {
		return base64.StdEncoding.EncodeToString(start), api.EncodingBase64
	}
	return strings.ToValidUTF8(string(start), ""), api.EncodingString // the last character may be incomplete
}
