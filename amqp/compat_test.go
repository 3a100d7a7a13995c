package amqp_test

import (
	"testing"

	"github.com/understudy-mq/understudy/session"
	"github.com/understudy-mq/understudy/session/auth"
)

//lint:file-ignore SA1019 This file tests the deprecated names.

func TestDeprecatedSessionMethodsForward(t *testing.T) {
	var flow session.Flow
	if flow.Hold(1<<30) || flow.KeepBack(0) || !flow.Hold(-1<<30) {
		t.Error("Hold and KeepBack do not count the same bytes")
	}
	users := auth.NewRegistry()
	if users.Update(7, nil, nil, nil); users.Generation() != 7 {
		t.Errorf("generation %d, want 7", users.Generation())
	}
}
