package rabbitfile

import (
	"fmt"
	"strings"
	"testing"
)

// Every prefix of a file is either read or refused with its place, in each of the formats.
func TestTruncatedFilesAreReadOrRefusedWithTheirLine(t *testing.T) {
	for _, whole := range []string{
		"a.b\\.c = 'x' # y\nq = <<\n[1]\n>>\nr = $(q)$(r)\n",
		`[{rabbit, [{tcp_listeners, [{{0,0,0,0,0,0,0,1}, 1}, {}]}, {cluster_nodes, {['a@b'], disc}}, {m, #{<<"k"/utf8>> => -1.5}}]}].`,
		"A=\"x\\\n${B:-y}\"'z'\nSERVER_ERL_ARGS='-rabbit a [1]'\n",
		strings.Repeat("[", 2*nestingMax),
	} {
		for n := range len(whole) + 1 {
			_, err := Read(Places{Dir: "missing", ReadFile: func(string) (string, error) { return whole[:n], nil }})
			for line := range strings.Lines(fmt.Sprint(err)) {
				if err != nil && !strings.Contains(line, ", line ") {
					t.Errorf("%q: %s", whole[:n], line)
				}
			}
		}
	}
}
