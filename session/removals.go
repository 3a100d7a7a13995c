package session

import (
	"context"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/internal/panics"
)

// countTimeout bounds the wait for the number of a queue's messages, which another node may have to supply.
const countTimeout = time.Second

// recordTimeout bounds the wait of a reply for its record. It outlasts the loss of a standby.
const recordTimeout = time.Minute

// Removal is a client's deletion or purge of a queue that has messages.
type Removal struct {
	User, Principal, Connection string
	Vhost, Queue                string
	Command                     entry.Kind
	Messages                    int  // 0 if unknown
	Unconfirmed                 bool // the command gets no reply, and may still be refused
}

// isRecorded reports whether a command's effect on a queue goes to Options.Removed. Queues that the broker has named are temporary.
func (s *Session) isRecorded(command entry.Kind, queue string) bool {
	removes := command == entry.KindQueueDelete || command == entry.KindQueuePurge
	return removes && s.group.o.Removed != nil && !strings.HasPrefix(queue, "amq.")
}

func (s *Session) reportRemoval(command entry.Kind, queue string, messages int, unconfirmed bool) {
	s.group.o.Removed(Removal{
		User: s.user, Principal: s.principal(), Connection: s.connection,
		Vhost: s.vhost, Queue: queue, Command: command, Messages: messages, Unconfirmed: unconfirmed,
	})
}

// holdsRemoval reports the removal that a reply confirms, and holds the reply until a failover would keep the record.
// Otherwise the loss of the site could leave a removal that its client saw succeed out of the audit log. g.mu is held.
func (g *group) holdsRemoval(s *Session, e *Event) bool {
	if e.Messages == 0 || !s.isRecorded(e.Command, e.Name) {
		return false
	}
	if s.recorded { // the held reply passes here again
		s.recorded = false
		return false
	}
	s.reportRemoval(e.Command, e.Name, int(e.Messages), false)
	s.unsynced = append(s.unsynced, *e) // the session's later events wait behind it
	go g.releaseRemoval(s)
	return true
}

func (g *group) releaseRemoval(s *Session) {
	defer panics.Recover(g.o.Logger, panics.Task, nil)
	ctx, cancel := context.WithTimeout(context.Background(), recordTimeout)
	defer cancel()
	err := g.o.AwaitRecords(ctx, g.id, s.vhost)
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case g.sessions[s.id] != s:
	case err != nil:
		s.disconnect(core.CodeConnectionForced, "the messages were removed, but the audit log's record is not replicated yet")
	default:
		events := s.unsynced
		s.unsynced = nil
		s.recorded = true
		g.pass(events)
	}
}

// noteUnanswered reports a removal that will get no reply. Otherwise no-wait would hide it from the audit log.
func (s *Session) noteUnanswered(cmd entry.Addressed) {
	var queue string
	switch x := cmd.(type) {
	case *entry.QueueDelete:
		if x.NoWait && !x.IfEmpty {
			queue = x.Name
		}
	case *entry.QueuePurge:
		if x.NoWait {
			queue = x.Name
		}
	}
	if queue == "" || !s.isRecorded(cmd.Kind(), queue) {
		return
	}
	if messages, known := s.countReady(queue); messages > 0 || !known {
		s.reportRemoval(cmd.Kind(), queue, messages, true)
	}
}

func (s *Session) countReady(queue string) (messages int, known bool) {
	ctx, cancel := context.WithTimeout(context.Background(), countTimeout)
	defer cancel()
	if s.fragments != nil {
		q, _ := s.fragments.Queue(ctx, s.fragmented(), queue)
		return q.Ready, ctx.Err() == nil
	}
	messages, err := s.group.o.Ready(ctx, s.home.Group, s.vhost, queue)
	return messages, err == nil
}
