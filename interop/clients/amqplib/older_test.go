//go:build interop

package amqplib

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestAmqplibOfTwoYearsAgo(t *testing.T) {
	programs.Node(t, "amqplib-0.10.5", "amqplib@0.10.5").Older(t)
}
