package wire

import (
	"strings"
	"testing"
)

func TestVariableByteIntegersHaveTheirShortestForm(t *testing.T) {
	for n, want := range map[int]string{
		1: "\x01", 127: "\x7f", 128: "\x80\x01", 16_383: "\xff\x7f", 16_384: "\x80\x80\x01",
		2_097_151: "\xff\xff\x7f", 2_097_152: "\x80\x80\x80\x01", 268_435_455: "\xff\xff\xff\x7f",
	} {
		if got := string(AppendHeader(nil, Publish, n)[1:]); got != want || VarintSize(n) != len(want) {
			t.Errorf("the remaining length %d is %q, with the size %d", n, got, VarintSize(n))
		}
		if got := string(Properties(nil).WithNumber(SubscriptionID, uint32(n))[1:]); got != want {
			t.Errorf("the subscription identifier %d is %q", n, got)
		}
		if n <= propertiesBytesMax && !strings.HasPrefix(string(make(Properties, n).Append(nil, V5)), want) {
			t.Errorf("the length of %d bytes of properties is not %q", n, want)
		}
	}
}
