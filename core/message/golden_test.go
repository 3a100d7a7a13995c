package message_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core/message"
	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// The golden file has an encoded record for each form, under the form's number.
func TestARecordLooksAsItsFormatSays(t *testing.T) {
	var now strings.Builder
	headers := message.AppendTable(nil, message.Table{{Key: "text", Value: "value"}, {Key: "number", Value: int64(1)}})
	properties := message.AppendProperties(nil, &message.Properties{
		Set:          message.PropHeaders | message.PropDeliveryMode,
		Headers:      headers,
		DeliveryMode: 2,
	})
	for _, r := range []message.Record{
		{Form: message.FormAMQP091},
		{Form: message.FormAMQP091, Exchange: []byte("exchange"), RoutingKey: []byte("key"), Properties: properties, BodySize: 300},
	} {
		fmt.Fprintf(&now, "%d record %x\n", r.Form, message.AppendRecord(nil, &r))
	}
	fmt.Fprintf(&now, "location %x\n", uint64(message.NewLoc(1, 2)))
	golden.Check(t, "testdata/record.golden", now.String())
}
