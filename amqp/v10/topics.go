package v10

import (
	"bytes"

	"github.com/understudy-mq/understudy/core/message/amqp10"
)

// A temporary topic is a routing key of amq.direct. The key is the name of an exclusive queue of
// the link that made the topic, and the topic exists as long as that queue does.
const (
	temporaryTopics   = "temporary-topics" // first segment of a temporary topic's address
	temporaryExchange = "amq.direct"
)

// temporaryTopic is where messages to a temporary topic go.
func temporaryTopic(name string) place {
	return place{exchange: temporaryExchange, key: name, temporary: true, topic: true}
}

// topicAddress returns the address that a JMS client means by the name of a topic.
func topicAddress(name string) string {
	if kind, _ := split(name); kind != "" {
		return name
	}
	return schemeTopic + name
}

// keyDestination is the annotation in which a JMS client gives the type of a message's destination.
const keyDestination = "x-opt-jms-dest"

// toTopic reports whether a message's annotations say that its `to` names a topic.
func toTopic(annotations []byte) bool {
	if !bytes.Contains(annotations, []byte(keyDestination)) {
		return false
	}
	value, _ := amqp10.Parse(annotations)
	m, _ := value.(amqp10.Map)
	kind, _ := m.Get(keyDestination)
	return kind == any(int8(1)) || kind == any(int8(3)) // 1 is a topic, and 3 a temporary topic
}

// checkTemporary refuses a message to a temporary topic that has ended.
func (r *receiver) checkTemporary(name string) *fault {
	if name != r.temporary {
		if _, ok := r.look.Queue(r.vhost, name); !ok {
			return refuse(notFound, "no temporary topic '%.255s': it was deleted with the link that created it", name)
		}
	}
	r.temporary = name
	return nil
}
