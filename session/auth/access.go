package auth

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"
)

// Operation is a kind of permission: configure, write or read.
type Operation uint8

// The operations are RabbitMQ's. Any is satisfied by any one of the other three.
const (
	Configure Operation = iota
	Write
	Read
	Any
	operations = Any
)

func (o Operation) String() string {
	return [...]string{Configure: "configure", Write: "write", Read: "read", Any: "configure"}[o]
}

// The kinds of resource.
const (
	Queue    = "queue"
	Exchange = "exchange"
)

// decidedMax limits the permission decisions that are cached for one session.
const decidedMax = 1024

type decision struct {
	op         Operation
	kind, name string
}

// Access checks the permissions of one session's user in a vhost. It caches decisions until the
// user changes, and belongs to one goroutine.
type Access struct {
	registry    *Registry
	source      *atomic.Pointer[snapshot] // a local user's, or that of an external user's Lease
	user, vhost string
	id          uint64
	clientID    string // "" unless the client uses MQTT
	isTopic     func(exchange string) bool

	of      *snapshot // the snapshot for which the cached decisions are valid
	grant   *grant    // nil: nothing is allowed any more
	decided map[decision]verdict
	remote  *remoteDecisions // replaces decided if an Authorizer decides

	published []byte // the exchange of the last publish
	name      string // published, as a string
	may       bool   // the user may write to the exchange of the last publish
	topic     *grant // the topic permission on the exchange of the last publish, or nil
	key       string // an external user's last routing key, kept to save an allocation
}

// Enter returns a user's Access to a vhost, or false if the user has no permissions there. isTopic
// reports whether an exchange is a topic exchange or is unknown on this node; nil means always. It
// is called on the Access's goroutine.
func (r *Registry) Enter(user, vhost string, isTopic func(exchange string) bool) (*Access, bool) {
	if isTopic == nil {
		isTopic = func(string) bool { return true }
	}
	source := r.source(user)
	if source == nil {
		return nil, false
	}
	p := source.Load().local
	if p.grantIn(vhost) == nil {
		return nil, false
	}
	return &Access{registry: r, source: source, user: user, vhost: vhost, id: p.id, isTopic: isTopic}, true
}

// grantIn returns the user's permissions in a snapshot. It returns nil if the user has
// been deleted, even if the name was reused.
func (a *Access) grantIn(s *snapshot) *grant {
	if s.external != nil {
		return s.external.grantIn(a.vhost)
	}
	return s.local.grantIn(a.vhost)
}

// refresh clears the cached permission decisions if the user or its permissions have changed.
func (a *Access) refresh() {
	s := a.source.Load()
	if s == a.of {
		return
	}
	a.of = s
	a.grant = a.grantIn(s).forClient(a.clientID)
	a.decided = map[decision]verdict{}
	a.published = nil
	a.may = false
	a.remote = nil
	if a.grant != nil && a.grant.remote != nil {
		a.remote = &remoteDecisions{remote: a.grant.remote, known: map[Question]remoteDecision{}}
	}
	a.topic = nil
}

// May authorises an operation on a queue or exchange (kind); the default exchange's name is empty.
// It returns "" if the operation is allowed, and otherwise the refusal in RabbitMQ's words.
func (a *Access) May(op Operation, kind, name string) string {
	if kind == Exchange && name == "" {
		name = "amq.default"
	}
	a.refresh()
	if a.remote != nil {
		return a.mayRemotely(op, kind, name)
	}
	return a.refusal(a.decide(op, kind, name), op, kind, name)
}

func (a *Access) refusal(v verdict, op Operation, kind, name string) string {
	if v == allowed {
		return ""
	}
	return v.refusal(op, fmt.Sprintf("%s '%s'", kind, name), a.vhost, a.user)
}

func (a *Access) decide(op Operation, kind, name string) verdict {
	d := decision{op, kind, name}
	v, ok := a.decided[d]
	if ok {
		return v
	}
	v = a.grant.check(op, name)
	if len(a.decided) >= decidedMax {
		clear(a.decided)
	}
	a.decided[d] = v
	return v
}

// MayTopic authorises a routing key by the topic permission of a topic exchange, if there is one.
// It returns "" if the key is allowed, and otherwise the text of the refusal.
func (a *Access) MayTopic(op Operation, exchange, key string) string {
	a.refresh()
	if a.remote != nil {
		return a.mayTopicRemotely(op, exchange, key)
	}
	if a.grant != nil && a.grant.rights != nil {
		if exchange == "" || a.grant.rights.AllowsKey(op, exchange, key) || !a.isTopic(exchange) {
			return ""
		}
		return a.topicRefusal(denied, op, exchange, key)
	}
	if a.grant == nil || exchange == "" || a.grant.topics[exchange] == nil {
		return ""
	}
	v := a.grant.topics[exchange].check(op, key)
	if v == allowed || !a.isTopic(exchange) {
		return ""
	}
	return a.topicRefusal(v, op, exchange, key)
}

func (a *Access) topicRefusal(v verdict, op Operation, exchange, key string) string {
	return v.refusal(op, fmt.Sprintf("topic '%.255s' in exchange '%s'", key, exchange), a.vhost, a.user)
}

// MayPublish authorises a publish, as May and MayTopic do. topics reports whether further routing
// keys must be checked with MayTopic. Consecutive publishes to one exchange allocate nothing.
func (a *Access) MayPublish(exchange, key []byte) (refusal string, topics bool) {
	if a.source.Load() != a.of || a.published == nil || !bytes.Equal(exchange, a.published) {
		a.refresh()
		if a.remote != nil { // a.published stays nil
			return a.mayPublishRemotely(exchange, key)
		}
		a.cacheExchange(exchange)
	}
	switch {
	case !a.may:
		return a.May(Write, Exchange, string(exchange)), false
	case a.topic == nil:
		return "", false
	case a.topic.rights != nil: // asks for the exchange's type only if the key is not allowed
		if a.key != string(key) {
			a.key = string(key)
		}
		return a.MayTopic(Write, a.name, a.key), true
	case !a.isTopic(a.name):
		return "", false
	case a.topic.patterns[Write] == nil || !a.topic.patterns[Write].Match(key):
		return a.topicRefusal(a.topic.check(Write, string(key)), Write, a.name, string(key)), true
	}
	return "", true
}

// cacheExchange caches the permissions for publishing to an exchange.
func (a *Access) cacheExchange(exchange []byte) {
	a.refresh()
	a.may = a.May(Write, Exchange, string(exchange)) == ""
	a.published = append(make([]byte, 0, len(exchange)+1), exchange...)
	a.name = string(exchange)
	a.topic = nil
	if a.grant != nil && len(exchange) > 0 {
		a.topic = a.grant.topics[a.name]
		if rights := a.grant.rights; rights != nil && !rights.AllowsEveryKey(Write, a.name) {
			a.topic = a.grant
		}
	}
}

// Standing says whether a session's user still has access to its vhost.
type Standing uint8

// The possible results of checking whether a session's user still has access to its vhost.
const (
	Stands  Standing = iota
	Gone             // the user was deleted
	Outside          // the user may not be in the vhost any more
)

// Standing returns whether the user still exists and has access to the vhost. It is safe from any
// goroutine, as is StillReads.
func (a *Access) Standing() Standing {
	s := a.source.Load()
	if s.external == nil && s.local == nil {
		return Gone
	}
	if a.grantIn(s) == nil {
		return Outside
	}
	return Stands
}

// Revision identifies one state of a user's permissions in a vhost. Equal revisions give equal verdicts, and a
// revision that has been replaced never becomes current again.
type Revision struct {
	of    *snapshot // unless a local user has a grant
	grant *grant
}

// Revision returns a value that identifies the current state of the user's permissions. It is safe
// from any goroutine.
func (a *Access) Revision() Revision {
	s := a.source.Load()
	if g := s.local.grantIn(a.vhost); g != nil {
		return Revision{grant: g}
	}
	return Revision{of: s}
}

// StillReads returns "" if a consumer may continue to read a queue, or the text of a refusal. It
// never blocks: the permission of an Authorizer lasts until Lease.RecheckReads gets a denial.
func (a *Access) StillReads(queue string) string {
	g := a.grantIn(a.source.Load())
	switch {
	case g == nil || g.remote == nil:
		return a.refusal(g.check(Read, queue), Read, Queue, queue)
	case g.remote.stillReads(queue):
		return ""
	}
	return a.refusal(denied, Read, Queue, queue)
}

// UserID is Registry.UserID for the user at its login. a may be nil.
func (a *Access) UserID() []byte {
	if a == nil {
		return nil
	}
	return binary.AppendUvarint(nil, a.id)
}

// Tagged reports whether the user has a tag.
func (a *Access) Tagged(tag string) bool {
	s := a.source.Load()
	if t := s.external; t != nil {
		return t.ended == nil && slices.Contains(t.who.Tags, tag)
	}
	return s.local != nil && slices.Contains(s.local.user.Tags, tag)
}

// Limits returns the user's connection and channel limits.
func (a *Access) Limits() Limits { return a.registry.Limits(a.user) }
