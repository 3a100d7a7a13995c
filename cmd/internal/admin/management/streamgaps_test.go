package management

import (
	"slices"
	"testing"
)

func TestWhatAllOthersLackOneNodeAloneMayHave(t *testing.T) {
	a := []streamGap{{1, 7, 0, 100}, {1, 8, 0, 10}, {2, 7, 0, 10}}
	b := []streamGap{{1, 7, 50, 60}, {1, 7, 90, 200}, {2, 7, 10, 20}}
	for name, x := range map[string]struct{ all, want [][]streamGap }{
		"nobody answers":   {nil, nil},
		"one has all":      {[][]streamGap{a, {}, b}, nil},
		"one other":        {[][]streamGap{b}, [][]streamGap{b}},
		"some of it":       {[][]streamGap{a, b}, [][]streamGap{{{1, 7, 50, 60}, {1, 7, 90, 100}}}},
		"different things": {[][]streamGap{{{1, 8, 0, 10}}, b}, nil},
	} {
		if got := common(x.all); !slices.Equal(got, slices.Concat(x.want...)) {
			t.Errorf("%s: %v, want %v", name, got, x.want)
		}
	}
}
