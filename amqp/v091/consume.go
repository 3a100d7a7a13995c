package v091

import (
	"slices"
	"strings"

	"github.com/understudy-mq/understudy/amqp/v091/wire"
	"github.com/understudy-mq/understudy/core"
	"github.com/understudy-mq/understudy/core/message"
)

// selectorArguments are the names under which clients and other brokers pass a consumer's selector.
var selectorArguments = []string{"x-selector", "selector", "x-jms-selector", "x-filter-jms-selector"}

// checkConsumeArguments refuses unsupported arguments that would change which messages a consumer
// gets. The state machine checks those that depend on the queue. All others are ignored, as in
// RabbitMQ.
func checkConsumeArguments(m *wire.BasicConsume) *fault {
	arguments, _ := message.ParseTable(m.Arguments) // checkTable has validated the table
	for _, f := range arguments {
		remedy := ""
		switch {
		case f.Value == nil || f.Value == "" || f.Value == false: // asks for nothing; Qpid sends an empty selector
		case slices.Contains(selectorArguments, f.Key):
			remedy = "consumers have no selectors; bind a queue with the argument x-selector"
		case strings.HasPrefix(f.Key, "x-filter-"):
			remedy = "consumers have no filters; browse over AMQP 1.0"
		case f.Key == "x-credit":
			remedy = "consumers have no credit; use basic.qos"
		}
		if remedy != "" {
			return refuse(core.CodePreconditionFailed, m.ID(), "invalid arg '%s' of basic.consume: %s", f.Key, remedy)
		}
	}
	return nil
}
