//go:build interop

package amqp091go

import "testing"

func TestNodeKilledUnderAmqp091Go(t *testing.T) { built(t, "failover").Failover(t) }
