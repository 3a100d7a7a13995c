package differential

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// accepted lists the allowed differences between the brokers' replies. The random conversations
// avoid the situations that always differ: reject-publish in a fan-out, overflow of a priority
// queue (both in interop/rabbitmq/cases/differences_test.go), a TTL of 0 behind an unexpired
// message, no-ack consumers with a global prefetch, and a length limit of 0.
var accepted = []struct {
	ours, theirs *regexp.Regexp
	subject      string // names the difference's row in docs/differences.md
}{
	{regexp.MustCompile("invalid message: header '(CC|BCC)' is a"),
		regexp.MustCompile("invalid message: {unacceptable_type_in_header"), "Error texts"},
	{regexp.MustCompile("invalid x-match field"), regexp.MustCompile("Invalid x-match field"), "Error texts"},
	{regexp.MustCompile("406 .* inequivalent arg"), regexp.MustCompile("406 .* inequivalent arg"), "Error texts"},
	{regexp.MustCompile("^channel.close 405 .* 50 50$"), regexp.MustCompile("^queue.unbind-ok$"), "Errors"},
}

func isAccepted(b both) bool {
	for k, ours := range b[0].said {
		theirs := b[1].said[k]
		for i := range min(len(ours), len(theirs)) {
			if ours[i] == theirs[i] {
				continue
			}
			for _, x := range accepted {
				if x.ours.MatchString(ours[i]) && x.theirs.MatchString(theirs[i]) {
					return true
				}
			}
		}
	}
	return false
}

// isRequeuedIntoFullQueue reports whether Understudy has redelivered more messages than RabbitMQ
// from a queue with a length limit (the row "Requeue into a full queue" of docs/differences.md).
func isRequeuedIntoFullQueue(b both, moves []move) bool {
	redelivered := func(lines []string) int { return strings.Count(strings.Join(lines, "\n"), " redelivered=true ") }
	for key, ours := range b[0].said {
		if _, queue, ok := strings.Cut(key, " from "); ok && redelivered(ours) > redelivered(b[1].said[key]) &&
			mayHaveLengthLimit(queue, moves) {
			return true
		}
	}
	return false
}

// mayHaveLengthLimit reports whether a queue was declared with a length limit. A consumer's queue
// is "" if it is the last one declared on the channel.
func mayHaveLengthLimit(queue string, moves []move) bool {
	for _, m := range moves {
		for _, s := range m.steps {
			if s.method != "queue.declare" {
				continue
			}
			name := strings.TrimSuffix(s.arguments[0].(string), markPlace)
			arguments := s.arguments[6].(table)
			if (queue == "" || name == queue || (name == "" && queue == "amq.gen")) &&
				(arguments["x-max-length"] != nil || arguments["x-max-length-bytes"] != nil) {
				return true
			}
		}
	}
	return false
}

// isRaced reports whether RabbitMQ executed steps that were pipelined after a refused one. That can
// happen because its connection process learns of the refusal late. The replies up to the refusal
// must still be equal.
func isRaced(b both, m move) bool {
	if len(m.steps) < 2 {
		return false
	}
	for _, lines := range b[1].said {
		if slices.ContainsFunc(lines, func(line string) bool { return strings.HasSuffix(line, "expected 'channel.open' 20 41") }) {
			return true // a second channel.close crossed the answer to the first
		}
	}
	key := fmt.Sprintf("%d/%d", m.conn, m.channel)
	ours, theirs := b[0].said[key], b[1].said[key]
	at := slices.IndexFunc(theirs, func(line string) bool { return strings.HasPrefix(line, "channel.close ") })
	return at >= 0 && len(ours) > at && slices.Equal(ours[:at+1], theirs[:at+1])
}
