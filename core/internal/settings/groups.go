package settings

import (
	"fmt"

	"github.com/understudy-mq/understudy/core/internal/groupkey"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// The arguments of a queue with message groups. No policy sets them: messages that were already
// waiting would have no key, and removing the policy would end the order without a word.
const (
	ArgumentGroupKey      = "x-message-group-key"
	argumentGroupInFlight = "x-message-group-in-flight"
)

// GroupArguments are the arguments of message groups, which a repeated declare must match.
var GroupArguments = []string{ArgumentGroupKey, argumentGroupInFlight}

// groupSourcesMax limits the different values of x-message-group-key in a vhost, because a message is
// searched once for each.
const groupSourcesMax = 64

// Groups is the part of a queue's settings that concerns message groups.
type Groups struct {
	GroupKey      string // "" without message groups
	GroupInFlight int
}

// GroupsOf reads the arguments of a queue with message groups.
func GroupsOf(t message.Table) Groups {
	value, _ := t.Get(argumentGroupInFlight)
	return Groups{t.Text(ArgumentGroupKey), int(min(max(Positive(value), 1), 1<<31-1))}
}

// RefuseGroups returns why a new queue's message groups are malformed or could not keep their order, or "".
// what names the queue, and sources has the values of x-message-group-key that its vhost uses.
func RefuseGroups(what string, t message.Table, sources map[string]int, level uint64) string {
	if key, wrong := faultOfGroups(t, sources); wrong != "" && feature.MessageGroups.In(level) {
		return fmt.Sprintf("invalid arg '%s' for %s: %s", key, what, wrong)
	}
	return ""
}

func faultOfGroups(t message.Table, sources map[string]int) (argument, wrong string) {
	_, keyed := t.Get(ArgumentGroupKey)
	limit, limited := t.Get(argumentGroupInFlight)
	source := t.Text(ArgumentGroupKey)
	switch {
	case limited && !keyed:
		return argumentGroupInFlight, "it needs " + ArgumentGroupKey
	case !keyed:
		return "", ""
	case !groupkey.IsSource(source):
		return ArgumentGroupKey, "expected '" + groupkey.RoutingKey + "', '" + groupkey.GroupID + "' or '" + groupkey.HeaderPrefix + "NAME'"
	case limited && Positive(limit) == 0:
		return argumentGroupInFlight, CheckPositive(limit, t)
	case TypeOf(t) == Stream:
		return ArgumentGroupKey, "every consumer of a stream gets all its messages: use a classic or quorum queue"
	case OfQueue(t).MaxPriority > 0:
		return ArgumentGroupKey, "priorities would reorder a group's messages: remove x-max-priority"
	case sources[source] == 0 && len(sources) >= groupSourcesMax:
		return ArgumentGroupKey, fmt.Sprintf("the vhost's queues already use %d different values: use one of those", groupSourcesMax)
	}
	return "", ""
}
