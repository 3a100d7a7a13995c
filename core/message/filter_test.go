package message

import "testing"

func TestTheKeyOfAFilterValueNeverChanges(t *testing.T) {
	if got := FilterKeyOf([]byte("123456789")); got != 0xe3069283 {
		t.Errorf("got %x", got)
	}
}
