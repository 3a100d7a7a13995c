package core

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/internal/grouping"
	"github.com/understudy-mq/understudy/core/internal/ready"
)

// GroupsInfo has the fields of a queue listing that only a queue with message groups has.
type GroupsInfo struct {
	Source   string // its x-message-group-key
	InFlight int    // the limit of each group's messages in flight
	Groups   int    // the keys that have a message
	Held     int    // the keys that have a message in flight, or one that waits for a retry
	Keyless  int    // ready messages without a key
}

func (q *queue) groupsInfo() *GroupsInfo {
	if !q.grouped() {
		return nil
	}
	return &GroupsInfo{
		Source: q.set.GroupKey, InFlight: q.set.GroupInFlight,
		Groups: q.groups.Len(), Held: q.groups.Held(), Keyless: q.groups.Info(grouping.NoKey).Waiting,
	}
}

// GroupSource returns the queue's x-message-group-key, or "" if it has no message groups.
func (q *QueueInfo) GroupSource() string {
	if q.Groups == nil {
		return ""
	}
	return q.Groups.Source
}

// MessageGroupInfo describes a message group that has ready messages.
type MessageGroupInfo struct {
	First                          MessageInfo // the next message, whose GroupKey is the group's key
	Ready, Unacknowledged, Retries int
	// Since is the time of the group's last progress, in Unix ms, or 0 if nothing holds it. It is not
	// replicated state: a restart or a move of the vhost may set it to the present.
	Since  int64
	Holder *GroupHolder // nil without unacknowledged messages
}

// GroupHolder is the client that has a group's unacknowledged messages.
type GroupHolder struct {
	User, Owner, Connection, Session string // as in DeliveryInfo
	Node                             uint64
	Channel                          uint16 // 0 for a consumer that is gone
	Consumer                         string // "" for a get, and for a consumer that is gone
	Away                             bool   // the named session has no connection
}

// listedGroupsMax bounds each list of MessageGroups.
const listedGroupsMax = 100

// MessageGroups returns up to limit groups of a queue that have the most ready messages, and up to limit
// groups whose ready messages have been blocked for the longest time.
func (m *View) MessageGroups(vhost, queue string, limit int) (largest, blocked []MessageGroupInfo) {
	v := m.vhost[vhost]
	if v == nil || v.queueByName[queue] == nil || !v.queueByName[queue].grouped() {
		return nil, nil
	}
	q := v.queueByName[queue]
	limit = min(limit, listedGroupsMax)
	for _, x := range q.groups.Largest(limit) {
		largest = append(largest, m.describeGroup(q, x))
	}
	for _, x := range q.groups.Blocked(limit) {
		blocked = append(blocked, m.describeGroup(q, x))
	}
	return largest, blocked
}

func (m *View) describeGroup(q *queue, x grouping.Info) MessageGroupInfo {
	first, _ := q.ready.Lane(0).Find(x.First)
	info := MessageGroupInfo{
		First: q.holding(&first, HoldingReady).MessageInfo,
		Ready: x.Waiting, Unacknowledged: x.Flying, Retries: x.Retries, Since: x.Since,
	}
	s := m.session[x.Holder.Session]
	if x.Flying == 0 || s == nil {
		return info
	}
	info.Holder = &GroupHolder{
		User: s.User, Owner: s.Owner, Connection: s.Connection, Session: s.Key,
		Node: s.Node, Channel: x.Holder.Channel, Away: !s.attached(),
	}
	if c := q.vhost.consumer[x.Holder.Consumer]; c != nil {
		info.Holder.Channel = c.Channel
		info.Holder.Consumer = c.Tag
	}
	return info
}

// behindGroup returns a remark on how a ready message's group keeps it waiting, or "".
func (q *queue) behindGroup(r *ready.Ref) string {
	if !q.grouped() {
		return ""
	}
	switch x := q.groups.Info(q.groupOf(r.Number)); {
	case x.Key == grouping.NoKey:
	case x.Retries > 0:
		return "; it waits behind its group, in which a message waits for a delayed retry"
	case x.Drains:
		return fmt.Sprintf("; it waits behind its group, which continues when its %d unacknowledged are settled", x.Flying)
	case x.Flying > 0:
		return fmt.Sprintf("; it waits behind its group, which has %d ready and %d unacknowledged", x.Waiting, x.Flying)
	case x.First != r.Number:
		return fmt.Sprintf("; it waits behind its group, which has %d ready", x.Waiting)
	}
	return ""
}
