package auth

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
)

func TestEveryRefusalCausedByTheBacktrackingLimitNamesIt(t *testing.T) {
	const costly = `^(?!b)(a*)*(a*)*\1\2c$`
	r := NewRegistry()
	r.Update(1, []core.UserInfo{{Name: "u"}},
		[]core.PermissionInfo{{User: "u", Vhost: "/", Configure: costly, Write: costly, Read: costly}},
		[]core.TopicPermissionInfo{{User: "u", Vhost: "/", Exchange: "c", Write: costly, Read: costly}})
	a, _ := r.Enter("u", "/", nil)
	publish := func(exchange, key string) string {
		text, _ := a.MayPublish([]byte(exchange), []byte(key))
		return text
	}
	for entrance, ask := range map[string]func(name string) string{
		"May":                  func(name string) string { return a.May(Configure, Queue, name) },
		"May, any operation":   func(name string) string { return a.May(Any, Exchange, name) },
		"MayTopic":             func(name string) string { return a.MayTopic(Read, "c", name) },
		"MayPublish, exchange": func(name string) string { return publish(name, "c") },
		"MayPublish, key":      func(name string) string { return publish("c", name) },
		"StillReads":           a.StillReads,
	} {
		for range 2 { // the second decision may be cached
			if text := ask("c"); text != "" {
				t.Errorf("%s refuses a matching name: %s", entrance, text)
			}
			if text := ask("b"); text == "" || strings.Contains(text, "limit") {
				t.Errorf("%s answers a plain mismatch with %q", entrance, text)
			}
			text := ask(strings.Repeat("a", 255))
			if at := strings.Index(text, "backtracking limit of 50,000"); at < 0 || at > 100 {
				t.Errorf("%s does not begin its refusal with the limit: %q", entrance, text)
			}
		}
	}
}
