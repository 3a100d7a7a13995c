//go:build interop

package pika

import "testing"

func TestSessionOutlivesThePrimaryUnderPika(t *testing.T) { client(t).TakeOver(t) }
