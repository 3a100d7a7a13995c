package bridge

import (
	"testing"
	"time"

	"github.com/understudy-mq/understudy/core/message"
)

func TestAQueuesTTLBecomesAnExpirationOnlyIfItMustNotRestart(t *testing.T) {
	for _, c := range []struct {
		own               string
		restarts, expires bool
	}{{"", true, false}, {"", false, true}, {"90000000", true, true}} {
		var p message.Properties
		if c.own != "" {
			p = message.Properties{Set: message.PropExpiration, Expiration: c.own}
		}
		m := &parcel{properties: message.AppendProperties(nil, &p), expires: time.Now().Add(time.Hour), restartsTTL: c.restarts}
		new(destination091).carryLifetime(m)
		if got := string(message.Text(m.properties, message.PropExpiration)); (got != "") != c.expires || (got != "" && got == c.own) {
			t.Errorf("%+v: the expiration is %q", c, got)
		}
	}
}
