package migration

import (
	"context"
	"testing"
)

func TestAnUnavailableQueueDoesNotCountAsEmpty(t *testing.T) {
	for row, pending := range map[string]int{
		`{"type":"quorum"}`:                    1,
		`{"type":"quorum","state":"minority"}`: 1,
		`{"type":"classic","state":"down"}`:    1,
		`{"type":"quorum","state":"running"}`:  0,
	} {
		end := End{Catalog: func(_ context.Context, listing Listing) ([]byte, error) {
			if listing == Queues {
				return []byte("[" + row + "]"), nil
			}
			return []byte("[]"), nil
		}}
		var r Remainder
		if err := r.addHoldings(t.Context(), end, nil, false, func(string) string { return "" }); err != nil || len(r.Pending) != pending {
			t.Errorf("%s: the reasons to wait are %q", row, r.Pending)
		}
	}
}
