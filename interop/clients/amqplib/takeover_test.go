//go:build interop

package amqplib

import "testing"

func TestSessionOutlivesThePrimaryUnderAmqplib(t *testing.T) { client(t).TakeOver(t) }

func TestSessionOutlivesThePrimaryUnderAmqplibsOwnRecovery(t *testing.T) {
	variant(t, "recovering").TakeOver(t)
}
