package cases

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

// This file tests statements from RabbitMQ's documentation. interop/README.md lists the pages.

func TestConsumersSayWhichOneIsActive(t *testing.T) {
	c := connect(t)
	q, single := c.queue(nil), c.queue(table{"x-single-active-consumer": true})
	c.consume(q, "free")
	c.consume(single, "first")
	c.consume(single, "second")
	harness.Eventually(c.t, func(context.Context) error {
		var all []struct {
			Tag    string `json:"consumer_tag"`
			Active bool   `json:"active"`
			Status string `json:"activity_status"`
		}
		must(t, json.Unmarshal(admin(t, "GET", "/api/consumers/%2F", ""), &all))
		got := map[string]string{}
		for _, x := range all {
			got[x.Tag] = fmt.Sprint(x.Active, " ", x.Status)
		}
		if got["free"] != "true up" || got["first"] != "true single_active" || got["second"] != "false waiting" {
			return fmt.Errorf("consumers are %v", got)
		}
		return nil
	})
}
