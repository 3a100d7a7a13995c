package core

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/internal/settings"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
)

// AsksForMessageGroups reports whether a command would create a queue with message groups.
func AsksForMessageGroups(x *entry.QueueDeclare) bool {
	if x.Passive || !strings.Contains(string(x.Arguments), settings.ArgumentGroupKey) {
		return false
	}
	_, asks := message.TableOf(x.Arguments).Get(settings.ArgumentGroupKey)
	return asks
}

// compareGroups refuses a repeated declare whose message groups differ from the queue's.
func (q *queue) compareGroups(x *entry.QueueDeclare) (Code, string) {
	asks := AsksForMessageGroups(x)
	if !q.vhost.has(feature.MessageGroups) || (!asks && !q.grouped()) {
		return CodeOK, ""
	}
	what := q.vhost.named("queue", q.Name)
	code, text := compareArguments(what, q.Arguments, x.Arguments, settings.GroupArguments)
	if code == CodeOK && !q.grouped() {
		return CodePreconditionFailed, what + " has no message groups, because an older version created it: delete it, and declare it again"
	}
	return code, text
}

// argumentsForRestore returns the queue's arguments, without those of message groups that an older version
// has ignored. They could make the restore fail, or change how the queue delivers.
func (q *queue) argumentsForRestore() []byte {
	all := message.TableOf(q.Arguments)
	isOfGroups := func(f message.Field) bool { return slices.Contains(settings.GroupArguments, f.Key) }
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
func (h *channel) checkSharing(cx *context, q *queue, x *entry.Consume, others int) (Code, string) {
	if !q.grouped() || others == 0 || q.set.SingleActive {
		return CodeOK, ""
	}
	if c := q.consumers.oldest(); !x.NoAck && !c.NoAck && !h.presettled(cx, x.Arguments) && !c.channel.presettled(cx, c.Arguments) {
		return CodeOK, ""
	}
	return CodePreconditionFailed, q.vhost.named("queue", q.Name) +
		" has message groups, so a consumer without acknowledgements must be its only one: use manual acknowledgements"
}

// presettled reports whether a consumer's acknowledgements come from a sidecar, and so do not mean that its client has finished.
func (h *channel) presettled(cx *context, arguments []byte) bool {
	if !h.tunnelsLink() {
		return false
	}
	cx.steps += len(arguments)
	value, _ := settings.Integer(arguments, ArgumentPresettled)
	return value == 1
}
