package sidecar

import (
	"testing"
	"time"
)

func TestTheFateOfAConnectionWithoutANode(t *testing.T) {
	const timeout = 10 * time.Minute
	for name, c := range map[string]struct {
		situation
		want, withInput verdict
	}{
		"an outage":                  {situation{waited: timeout - 1}, keepTrying, keepTrying},
		"a long outage":              {situation{waited: timeout}, giveUp, deliverOnly},
		"a new connection":           {situation{opening: true, waited: timeout - 1, replaced: true}, keepTrying, keepTrying},
		"a new one in a long outage": {situation{opening: true, waited: timeout}, giveUp, giveUp},
		"a new one is refused":       {situation{opening: true, refusal: 530}, giveUp, giveUp},
		"the session is gone":        {situation{refusal: 404, linkOpen: true}, giveUp, giveUp},
		"a first refusal":            {situation{refusal: 403}, keepTrying, keepTrying},
		"a refused login":            {situation{refusal: 403, refusedFor: refusalPause}, giveUp, giveUp},
		"a refusal during a stall":   {situation{refusal: 403, refusedFor: time.Minute, linkOpen: true}, keepTrying, keepTrying},
		"a limit":                    {situation{refusal: 530, refusedFor: refusalPause}, giveUp, deliverOnly},
		"a lasting refusal":          {situation{refusal: 530, refusedFor: timeout}, giveUp, giveUp},
		"a lasting limit":            {situation{refusal: 530, atLimit: true, refusedFor: timeout}, giveUp, deliverOnly},
		"a new one at a limit":       {situation{opening: true, refusal: 530, atLimit: true}, keepTrying, keepTrying},
		"its second refusal":         {situation{opening: true, refusal: 530, atLimit: true, refusedFor: refusalPause}, giveUp, giveUp},
		"no turn for it":             {situation{opening: true, refusal: 530, atLimit: true, refusedAgo: time.Minute}, giveUp, giveUp},
		"a passing stranger":         {situation{replaced: true, waited: replacedWait - 1}, keepTrying, keepTrying},
		"a restore":                  {situation{replaced: true, waited: replacedWait}, giveUp, giveUp},
		"a stranger during a stall":  {situation{replaced: true, waited: time.Minute, linkOpen: true}, keepTrying, keepTrying},
	} {
		c.outageTimeout = timeout
		got := decide(c.situation)
		c.hasInput = true
		if withInput := decide(c.situation); got != c.want || withInput != c.withInput {
			t.Errorf("%s: %v, and %v with input; want %v and %v", name, got, withInput, c.want, c.withInput)
		}
	}
}
