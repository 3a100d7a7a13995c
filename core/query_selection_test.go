package core_test

import (
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/core"
)

func TestASelectionReachesAnotherNodeAfterTheFormerCursor(t *testing.T) {
	plain, _ := core.Place{}.MarshalBinary()
	for _, of := range []core.Selection{{}, {Kind: core.OfExchange}, {Kind: core.OfChannel, Name: "a \"b\"\n\xff", Channel: 7}} {
		text, _ := core.Place{Of: of}.MarshalBinary()
		var got core.Place
		if err := got.UnmarshalBinary(text); err != nil || got.Of != of || !strings.HasPrefix(string(text), string(plain)) {
			t.Errorf("%+v is sent as %q, and arrives as %+v: %v", of, text, got.Of, err)
		}
	}
}
