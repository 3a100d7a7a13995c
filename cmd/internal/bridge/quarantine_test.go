package bridge

import (
	"testing"

	"github.com/understudy-mq/understudy/core/message"
)

func TestAPublishersHeaderWithTheQuarantinesPrefixIsRestored(t *testing.T) {
	m := &parcel{properties: message.AppendProperties(nil, &message.Properties{})}
	m.setHeader("x-lost-vhost", "/")
	m.setHeader("x-lost-x-lost-user-id", "ann")
	m.leaveQuarantine()
	if got := m.header("x-lost-user-id"); got != "ann" {
		t.Errorf("the publisher's header is %v", got)
	}
	if m.header("x-lost-vhost") != nil || message.HasAny(m.properties, message.PropUserID) {
		t.Errorf("the message has a header of the quarantine, or a user-id: %q", m.properties)
	}
}
