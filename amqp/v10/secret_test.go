package v10

import (
	"strings"
	"testing"
)

func TestOnlyLoginsAndRefreshesWaitForTheirTurn(t *testing.T) {
	for name, c := range map[string]struct {
		phase phase
		frame string
		want  bool
	}{
		"a login":                    {awaitInit, "PLAIN", true},
		"a refresh":                  {running, "\xa1\x0c/auth/tokens\xa1\x03PUT", true},
		"a message":                  {running, "\xa1\x0e/queues/orders", false},
		"a body that names the path": {running, strings.Repeat("x", addressBytes) + "/auth/tokens", false},
	} {
		if got := (&receiver{phase: c.phase}).MayHoldSecret([]byte(c.frame)); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
