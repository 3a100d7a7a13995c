//go:build interop

package pika

import (
	"testing"

	"github.com/understudy-mq/understudy/interop/internal/programs"
)

func TestPikaOfTwoYearsAgo(t *testing.T) {
	programs.Python(t, "pika-1.3.2", "pika==1.3.2").Older(t, "d")
}
