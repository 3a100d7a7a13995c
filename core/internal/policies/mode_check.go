package policies

import (
	"fmt"
	"slices"

	"github.com/understudy-mq/understudy/core/message"
)

// CheckMode returns an error unless a field table is a valid entry.ReplicationMode.Definition.
func CheckMode(definition []byte) error {
	t, err := message.ParseTable(definition)
	if err != nil {
		return err
	}
	for _, f := range t {
		if !slices.Contains(ModeKeys, f.Key) {
			return fmt.Errorf("unknown key '%s': the keys are %s, %s and %s",
				f.Key, KeyConfirm, KeyMaxLag, KeyOnLoss)
		}
	}
	if _, ok := t.Get(KeyConfirm); !ok {
		return fmt.Errorf("the key '%s' is missing", KeyConfirm)
	}
	return CheckConfirm(t)
}
