package core

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/feature"
	"github.com/understudy-mq/understudy/internal/topic"
)

// A retained message is named by its topic. Without feature.ExactTopics it was named by its routing
// key, which several topics can share. Its topic is in the log, so the leader reads that and proposes
// the new name. Until then, such a message is matched by its key. A later retained publish with that
// key only hides the message, because the two topics may differ.

// byTopic starts the names that have a topic. It sorts after every exchange name, which is UTF-8.
const byTopic = "\xff"

// nameByKey returns the name of a message that is retained under its routing key.
func nameByKey(exchange, key string) string { return exchange + "\n" + key }

// nameByTopic returns the name of a message that is retained under its topic.
func nameByTopic(exchange, name string) string {
	return byTopic + exchange + "\n" + topic.Sortable(name)
}

// fitsInName reports whether an exchange's name can begin the name of a retained message. Any other
// text could pass for another exchange, or for the start of a topic, and evade their permissions.
func fitsInName(exchange string) bool { return exchange < byTopic && !strings.Contains(exchange, "\n") }

// retainedName returns the name under which a message is to be retained.
func (m *Machine) retainedName(r *message.Record) string {
	if m.has(feature.ExactTopics) {
		return nameByTopic(string(r.Exchange), m.topicOf(r))
	}
	return nameByKey(string(r.Exchange), string(r.RoutingKey))
}

// rivalsMax bounds the Rivals of a message.
const rivalsMax = 64

func digestOfName(name string) uint64 {
	sum := sha256.Sum256([]byte(name))
	return binary.BigEndian.Uint64(sum[:])
}

// addRival records that a retained publish, whose topic has the given name, may have replaced x.
func (x *storedMessage) addRival(cx *context, name string) {
	cx.steps += len(name) + len(x.Rivals)
	if digest := digestOfName(name); len(x.Rivals) < rivalsMax && !slices.Contains(x.Rivals, digest) {
		x.Rivals = append(x.Rivals, digest)
		cx.touch(x)
	}
}

// KeyedRetained is a retained message that waits for the leader to read its topic from the log.
type KeyedRetained struct {
	Vhost uint32
	Name  string
	Loc   message.Loc
	Size  uint32
}

// KeyedRetained returns up to limit retained messages that each wait for an entry.RetainedRead.
// It leaves out the vhosts that are suspended for a move.
func (m *View) KeyedRetained(limit int) (list []KeyedRetained) {
	if !m.has(feature.ExactTopics) {
		return nil
	}
	for _, v := range m.vhosts {
		if v.Deleted || v.suspended() || v.retained.len() == 0 {
			continue
		}
		for name, x := range v.retained.ascend("") {
			if name >= byTopic {
				break
			}
			if len(list) >= limit {
				return list
			}
			list = append(list, KeyedRetained{Vhost: v.Vhost, Name: name, Loc: x.Loc, Size: x.Size})
		}
	}
	return list
}

// Read returns the command that supplies the topic in the retained message's record.
func (x KeyedRetained) Read(record []byte) (*entry.RetainedRead, error) {
	var r message.Record
	if err := message.ParseRecord(record, &r); err != nil {
		return nil, err
	}
	return &entry.RetainedRead{Vhost: x.Vhost, Name: x.Name, Topic: TopicOf(&r)}, nil
}

// applyRetainedRead renames a retained message, or deletes it if its topic has had a later one. It
// ignores a message that is renamed or gone.
func (m *Machine) applyRetainedRead(cmd *entry.RetainedRead) {
	at, ok := searchVhost(m.vhosts, cmd.Vhost)
	if !ok || !m.has(feature.ExactTopics) || cmd.Name >= byTopic {
		return
	}
	v := m.vhosts[at]
	x := v.retained.find(cmd.Name)
	if x == nil || v.suspended() {
		return
	}
	m.steps += stepsObject
	exchange, _, _ := strings.Cut(cmd.Name, "\n")
	name := nameByTopic(exchange, cmd.Topic)
	other := v.retained.find(name)
	if slices.Contains(x.Rivals, digestOfName(name)) || (other != nil && other.Version > x.Version) {
		m.unretain(x)
		return
	}
	if other != nil { // the vhost had moved to a group whose level was still lower
		m.unretain(other)
	}
	x.Rivals = nil
	v.retained.byName.Delete(x.Name)
	x.Name = name
	v.retained.byName.ReplaceOrInsert(name, x)
	m.touch(x)
}
