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
		if r := end.Remainder(t.Context(), false, func(string) string { return "" }); len(r.Pending) != pending {
			t.Errorf("%s: the reasons to wait are %q", row, r.Pending)
		}
	}
}
