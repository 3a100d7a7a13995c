package descriptors

import "testing"

func TestAllSharesTogetherFitTheLimit(t *testing.T) {
	for _, limit := range []int{256, 257, 1023, 1024, 4096, 20_000, 65_536, 1 << 20, 1 << 30} {
		s := Of(limit)
		for _, logFiles := range []int{3, limit / 16} {
			clients := s.Clients(logFiles)
			taken := clients + s.Store + s.Admin + s.Peers + s.Link + fewFiles + logFiles
			if clients < limit/16 || taken > limit {
				t.Errorf("limit %d, log %d: %d clients, %d in all", limit, logFiles, clients, taken)
			}
		}
	}
}

func TestClientsGetTheLargestShareOfTheLimit(t *testing.T) {
	for limit, want := range map[int]int{1024: 600, 4096: 2600, 65_536: 58_000} {
		if got := Of(limit).Clients(3); got < want {
			t.Errorf("limit %d: %d clients, want %d", limit, got, want)
		}
	}
}

func TestEveryShareIsAtLeastOneDescriptor(t *testing.T) {
	for _, limit := range []int{0, 1, 64, 128} {
		s := Of(limit)
		if s.Clients(1000) < 1 || s.Admin < 1 || s.Peers < 1 || s.Link < 1 {
			t.Errorf("limit %d: %+v", limit, s)
		}
	}
}
