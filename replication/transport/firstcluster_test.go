package transport

import "testing"

func TestANodeWithoutAClusterAcceptsOneClusterAtATime(t *testing.T) {
	for _, fresh := range []bool{true, false} {
		node := &Transport{opts: Options{
			Self:      2,
			ClusterID: func() string { return "" },
			Fresh:     func() bool { return fresh },
			Admit:     func(Hello) error { return nil },
		}}
		for i, step := range []struct {
			from     uint64
			cluster  string
			accepted bool
		}{
			{1, "old", true}, {3, "old", true}, {4, "", true}, {1, "new", false}, {3, "new", fresh}, {1, "new", fresh}, {4, "old", !fresh},
		} {
			if err := node.validate(&Hello{From: step.from, To: 2, Cluster: step.cluster}); (err == nil) != step.accepted {
				t.Errorf("fresh %v, hello %d: %v", fresh, i, err)
			}
		}
	}
}
