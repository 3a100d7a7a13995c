package session

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/session/auth"
)

// Each user has separate session names. But the session of a user who has lost access goes to the next
// client that asks for its name and may use its queues, so that a new login finds the waiting messages.

// BridgePrefix begins the session ids of shovels and federation links. Such a session belongs to its
// bridge, so it also goes to a new owner or login while the former one has access.
const BridgePrefix = "bridge-"

// inherit submits the hand-over of another user's session, if there is one that s may have. It precedes the attach.
func (b *Broker) inherit(s *Session, key string) error {
	group := s.home.Group
	if key == "" || s.access == nil || b.o.Namesakes == nil || !feature.SessionHandOver.In(b.o.Level(group)) {
		return nil
	}
	list, err := b.o.Namesakes(group, s.vhost, s.user, s.owner(), key)
	if err != nil {
		return unavailable(err)
	}
	for _, x := range list {
		may, err := b.mayInherit(s, x, key)
		if may {
			cmd := &entry.SessionHandOver{Session: x.ID, Text: "session taken over by another user", User: s.user, Owner: s.owner()}
			err = s.group.submitter.Submit(entry.Append(nil, cmd), 1)
		}
		if err != nil {
			return unavailable(err)
		}
		if may {
			s.inherited = &x
			break
		}
	}
	return nil
}

// handBack undoes inherit after a failed attach, unless the session has had a connection since. Otherwise a refused
// client would keep the session from its former user and from every other heir.
func (s *Session) handBack() {
	x := s.inherited
	if x == nil {
		return
	}
	cmd := &entry.SessionHandOver{Session: x.ID, Epoch: x.Epoch, User: x.User, Owner: x.Owner}
	_ = s.group.submitter.Submit(entry.Append(nil, cmd), 1) // if it fails, the heir has the session and the permissions
}

func (b *Broker) mayInherit(s *Session, x core.Namesake, key string) (bool, error) {
	former, admitted := b.o.Access.Enter(x.User, s.vhost, nil)
	local := x.Owner == "" // the rights of an external user are known only from its own login
	// Without a queue there is no permission to check, and any user could take a bridge's deduplication ids.
	ofBridge := s.dedup != nil && s.dedup.bridge && strings.HasPrefix(key, BridgePrefix) && (x.HasQueues || s.administers())
	vacant := ofBridge || (local && !admitted)
	if !vacant && (!local || x.Attached || !x.HasQueues) {
		return false, nil
	}
	queues, err := b.o.SessionQueues(s.home.Group, s.vhost, x.ID)
	subscribes := strings.HasPrefix(key, entry.SubscriberPrefix) // a resume may have to declare the queues again
	for queue, bindings := range queues.Own {
		vacant = vacant || former.May(auth.Read, auth.Queue, queue) != ""
		if !s.mayReceive(queue, bindings) || (subscribes && s.access.May(auth.Configure, auth.Queue, queue) != "") {
			return false, s.access.Remote().RecentFailure()
		}
	}
	if slices.ContainsFunc(queues.Consumed, func(queue string) bool { return !s.mayReceive(queue, nil) }) {
		return false, s.access.Remote().RecentFailure()
	}
	return vacant && err == nil, err
}

// mayReceive reports whether the user may read a queue, and could have made its bindings.
func (s *Session) mayReceive(queue string, bindings []core.BindingInfo) bool {
	for _, x := range bindings {
		if x.Source != "" && s.authorizeBinding(auth.Queue, &entry.Binding{Source: x.Source, Destination: queue, Key: x.Key}) != "" {
			return false
		}
	}
	return strings.HasPrefix(queue, replyTo) || s.access.May(auth.Read, auth.Queue, queue) == ""
}
