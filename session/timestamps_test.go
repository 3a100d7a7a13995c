package session

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/message"
)

func TestATimestampNeverMakesAMessageUndeliverable(t *testing.T) {
	for name, headers := range map[string]message.Table{
		"bytes":  {{Key: "a", Value: strings.Repeat("x", propertiesBytesMax-20)}},
		"values": slices.Repeat(message.Table{{}}, message.TableElementsMax),
	} {
		p := message.Properties{Set: message.PropHeaders, Headers: message.AppendTable(nil, headers)}
		rec := &message.Record{Form: message.FormAMQP091, Properties: message.AppendProperties(nil, &p)}
		if _, err := TimestampsAdd.stamp(rec, time.Now()); err == nil {
			t.Errorf("a message at the limit of %s was accepted", name)
		}
	}
}
