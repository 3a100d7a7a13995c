package route_test

import (
	"math"
	"testing"

	"github.com/understudy-mq/understudy/core/internal/route"
	"github.com/understudy-mq/understudy/core/message"
)

func TestADelayIsANumberOfAnyType(t *testing.T) {
	for _, x := range []struct {
		value any
		want  int64
	}{
		{int8(5), 5},
		{uint8(200), 200},
		{int16(5), 5},
		{uint16(5), 5},
		{int32(5), 5},
		{uint32(5), 5},
		{int64(5), 5},
		{uint64(5), 5},
		{float32(5.9), 5},
		{5.9, 5},
		{message.Decimal{Scale: 1, Value: 59}, 5},
		{"5", 5},
		{"5.9", 5},
		{"-5", -5},
		{[]byte("5"), 5},
		{int32(-5), -5},
		{"", 0},
		{"soon", 0},
		{true, 0},
		{nil, 0},
		{[]any{"5"}, 0},
		{message.Timestamp(5), 0},
		{math.NaN(), 0},
		{math.Inf(1), 0},
		{1e300, 0},
		{"1e300", 0},
		{"nan", 0},
		{uint64(math.MaxUint64), 0},
	} {
		if got := route.Wait(tab("other", "1", "x-delay", x.value)); got != x.want {
			t.Errorf("%T %v: %d, not %d", x.value, x.value, got, x.want)
		}
	}
}
