package core

import (
	"fmt"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The arguments of a queue with message groups. No policy sets them: messages that were already
// waiting would have no key, and removing the policy would end the order without a word.
const (
	argumentGroupKey      = "x-message-group-key"
	argumentGroupInFlight = "x-message-group-in-flight"
)

var groupArguments = []string{argumentGroupKey, argumentGroupInFlight}

// groupSourcesMax limits the different values of x-message-group-key in a vhost, because a message is
// searched once for each.
const groupSourcesMax = 64

// AsksForMessageGroups reports whether a command would create a queue with message groups.
func AsksForMessageGroups(x *entry.QueueDeclare) bool {
	if x.Passive || !strings.Contains(string(x.Arguments), argumentGroupKey) {
		return false
	}
	_, asks := tableOf(x.Arguments).Get(argumentGroupKey)
	return asks
}

// groupSettings is the part of a queue's settings that concerns message groups.
type groupSettings struct {
	groupKey      string // "" without message groups
	groupInFlight int
}

func groupSettingsOf(t message.Table) groupSettings {
	value, _ := t.Get(argumentGroupInFlight)
	return groupSettings{text(t, argumentGroupKey), int(min(max(positive(value), 1), 1<<31-1))}
}

// checkGroups refuses a new queue whose message groups are malformed, or could not keep their order.
func (v *vhost) checkGroups(x *entry.QueueDeclare) (Code, string) {
	if !v.has(feature.MessageGroups) {
		return CodeOK, ""
	}
	if key, wrong := v.faultOfGroups(tableOf(x.Arguments)); wrong != "" {
		return CodePreconditionFailed, fmt.Sprintf("invalid arg '%s' for %s: %s", key, v.named("queue", x.Name), wrong)
	}
	return CodeOK, ""
}

func (v *vhost) faultOfGroups(t message.Table) (argument, wrong string) {
	_, keyed := t.Get(argumentGroupKey)
	limit, limited := t.Get(argumentGroupInFlight)
	source := text(t, argumentGroupKey)
	switch {
	case limited && !keyed:
		return argumentGroupInFlight, "it needs " + argumentGroupKey
	case !keyed:
		return "", ""
	case !isGroupSource(source):
		return argumentGroupKey, "expected '" + sourceRoutingKey + "', '" + sourceGroupID + "' or '" + sourceHeader + "NAME'"
	case limited && positive(limit) == 0:
		return argumentGroupInFlight, checkPositive(limit, t)
	case typeOf(t) == stream:
		return argumentGroupKey, "every consumer of a stream gets all its messages: use a classic or quorum queue"
	case settingsOf(t).maxPriority > 0:
		return argumentGroupKey, "priorities would reorder a group's messages: remove x-max-priority"
	case v.groupSources[source] == 0 && len(v.groupSources) >= groupSourcesMax:
		return argumentGroupKey, fmt.Sprintf("the vhost's queues already use %d different values: use one of those", groupSourcesMax)
	}
	return "", ""
}

// compareGroups refuses a repeated declare whose message groups differ from the queue's.
func (q *queue) compareGroups(x *entry.QueueDeclare) (Code, string) {
	asks := AsksForMessageGroups(x)
	if !q.vhost.has(feature.MessageGroups) || (!asks && !q.grouped()) {
		return CodeOK, ""
	}
	what := q.vhost.named("queue", q.Name)
	code, text := compareArguments(what, q.Arguments, x.Arguments, groupArguments)
	if code == CodeOK && !q.grouped() {
		return CodePreconditionFailed, what + " has no message groups, because an older version created it: delete it, and declare it again"
	}
	return code, text
}

// argumentsForRestore returns the queue's arguments, without those of message groups that an older version
// has ignored. They could make the restore fail, or change how the queue delivers.
func (q *queue) argumentsForRestore() []byte {
	all := tableOf(q.Arguments)
	isOfGroups := func(f message.Field) bool { return slices.Contains(groupArguments, f.Key) }
	if q.grouped() || !slices.ContainsFunc(all, isOfGroups) {
		return q.Arguments
	}
	return message.AppendTable(nil, slices.DeleteFunc(all, isOfGroups))
}

// countGroupSource adds a queue to (n = 1) or removes it from (n = -1) the users of its kind of key.
func (v *vhost) countGroupSource(source string, n int) {
	if v.groupSources == nil {
		v.groupSources = map[string]int{}
	}
	v.groupSources[source] += n
	if v.groupSources[source] == 0 {
		delete(v.groupSources, source)
	}
}

// checkSharing refuses a consumer that would share a queue's message groups with others, if one of them
// sends no acknowledgements. The queue could not tell when that one has finished with a message.
func (m *Machine) checkSharing(h *channel, q *queue, x *entry.Consume, others int) (Code, string) {
	if !q.grouped() || others == 0 || q.set.singleActive {
		return CodeOK, ""
	}
	if c := q.consumers.oldest(); !x.NoAck && !c.NoAck && !m.presettled(h, x.Arguments) && !m.presettled(c.channel, c.Arguments) {
		return CodeOK, ""
	}
	return CodePreconditionFailed, q.vhost.named("queue", q.Name) +
		" has message groups, so a consumer without acknowledgements must be its only one: use manual acknowledgements"
}

// presettled reports whether a consumer's acknowledgements come from a sidecar, and so do not mean that its client has finished.
func (m *Machine) presettled(h *channel, arguments []byte) bool {
	if !h.tunnelsLink() {
		return false
	}
	m.steps += len(arguments)
	value, _ := argumentInteger(arguments, ArgumentPresettled)
	return value == 1
}
