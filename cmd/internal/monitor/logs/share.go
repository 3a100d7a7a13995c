package logs

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/understudy-mq/understudy/cmd/internal/text/safetext"
)

var (
	// sharedKeys are the attributes whose text may be in a support bundle, after scrubbing. They hold
	// names, addresses and the broker's own explanations. Do not list a key that holds a client's
	// text.
	sharedKeys = strings.Fields(`address addresses after alarms at at_most backup before by cause cert cluster component components
		connection data destination directory effect error fault file from heartbeat held_by id kind level_set limit limits listener name node peer primary queue
		reason recorded remedy remote result scope server setting standby state step subject task to trace trace_id type
		version vhost want witness`)

	// loginLine matches the messages of failed logins. Their explanations repeat the claimed user
	// name, which is sometimes a password. Only loginKeys are shared from those lines.
	loginLine = regexp.MustCompile(`login\b|refresh|sign-in`)
	loginKeys = []string{"connection", "from", "peer"}
)

// Shareable returns the recent lines without secrets and without text from clients.
func (l *Log) Shareable(s safetext.Scrubber) []byte {
	var text []byte
	lines, dropped := l.kept()
	if dropped > 0 {
		text = fmt.Appendf(text, "(%d earlier lines are only in the node's own log)\n", dropped)
	}
	for _, x := range lines {
		keys := sharedKeys
		if loginLine.MatchString(x.message) {
			keys = loginKeys
		}
		text = fmt.Appendln(text, x.format(s.Sentence(x.message), func(f field) string {
			switch {
			case f.numeric:
				return f.value
			case f.key == "stack":
				return safetext.Frames(f.value)
			case slices.Contains(keys, f.key):
				return s.Sentence(f.value)
			}
			return safetext.Hidden
		}))
	}
	return text
}

// Tail returns up to count of the newest lines, with the same details as the node's own log.
func (l *Log) Tail(count int) []string {
	lines, _ := l.kept()
	tail := []string{}
	for _, x := range lines[max(0, len(lines)-count):] {
		tail = append(tail, x.format(safetext.Redact(x.message), func(f field) string { return safetext.Redact(f.value) }))
	}
	return tail
}

func (x *line) format(message string, value func(field) string) string {
	text := fmt.Appendf(nil, "%s %s [%s] %q", x.at.UTC().Format("2006-01-02T15:04:05.000Z"), x.level, x.component, message)
	for _, f := range x.fields {
		v := value(f)
		if quoted := strconv.Quote(v); len(quoted) != len(v)+2 || strings.ContainsAny(v, " =") {
			v = quoted
		}
		text = fmt.Appendf(text, " %s=%s", f.key, v)
	}
	return string(text)
}
