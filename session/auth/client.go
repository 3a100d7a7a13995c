package auth

import (
	"maps"
	"regexp"
	"strings"

	"github.com/understudy-mq/understudy/core/pattern"
)

// clientVariable stands for an MQTT client's id in the patterns of a topic permission.
const clientVariable = "{client_id}"

// SetClientID sets the value of {client_id} in topic permissions. Call it before the Access is
// shared with other goroutines.
func (a *Access) SetClientID(id string) {
	a.clientID = id
	a.of = nil
}

// forClient returns the grant with a client's id in its topic permissions. g may be nil.
func (g *grant) forClient(id string) *grant {
	if g == nil || id == "" {
		return g
	}
	own := g
	for exchange, topic := range g.topics {
		for op, text := range topic.templates {
			if !strings.Contains(text, clientVariable) {
				continue
			}
			if own == g {
				own = &grant{patterns: g.patterns, topics: maps.Clone(g.topics)}
			}
			expanded := &grant{patterns: own.topics[exchange].patterns}
			expanded.patterns[op] = compileForClient(text, id)
			own.topics[exchange] = expanded
		}
	}
	return own
}

// compileForClient returns nil, which matches nothing, if the pattern becomes too large, or if the
// id has a wildcard: such an id would permit a binding to the topics of all clients.
func compileForClient(text, id string) *pattern.Pattern {
	if strings.ContainsAny(id, "*#") {
		return nil
	}
	p, err := pattern.CompileBounded(strings.ReplaceAll(text, clientVariable, regexp.QuoteMeta(id)))
	if err != nil {
		return nil
	}
	return p
}

// StillPermits returns "" if the user may still write or read a routing key of a topic exchange,
// or the text of a refusal. Like StillReads, it is safe from any goroutine and asks no Authorizer.
func (a *Access) StillPermits(op Operation, exchange, key string) string {
	if a.Remote() != nil {
		return ""
	}
	own := Access{
		source:   a.source,
		user:     a.user,
		vhost:    a.vhost,
		id:       a.id,
		clientID: a.clientID,
		isTopic:  func(string) bool { return true },
	}
	if refusal := own.May(op, Exchange, exchange); refusal != "" {
		return refusal
	}
	return own.MayTopic(op, exchange, key)
}
