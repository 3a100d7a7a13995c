package session

import (
	"context"
	"strings"
	"time"

	"github.com/understudy-mq/understudy/core/entry"
)

// countTimeout bounds the wait for the number of a queue's messages, which another node may have to supply.
const countTimeout = time.Second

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

// noteReply reports the removal that a reply confirms.
func (s *Session) noteReply(e *Event) {
	if e.Messages > 0 && s.isRecorded(e.Command, e.Name) {
		s.reportRemoval(e.Command, e.Name, int(e.Messages), false)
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
