package transport

import (
	"fmt"
	"strings"
	"testing"

	"github.com/understudy-mq/understudy/internal/testing/golden"
)

// The golden file pins the handshake and the frame prefixes, for the protocol's Version.
func TestAConnectionKeepsItsEncoding(t *testing.T) {
	var now strings.Builder
	fmt.Fprintf(&now, "%d magic %q\n", Version, magic)
	for r := roleBulk; r <= roleStream; r++ {
		h := Hello{Cluster: "cluster", From: 1, To: 300, Address: "address", Fresh: r == roleUrgent, role: r}
		fmt.Fprintf(&now, "%d hello %x\n", Version, h.encode())
	}
	for k := kindHello; k < kindsEnd; k++ {
		if k > kindEnd && k < Raft {
			continue // the range for later kinds of the transport's own
		}
		f := Frame{Kind: k, Group: 300, Payload: []byte("payload"), Rest: [][]byte{[]byte("rest")}}
		fmt.Fprintf(&now, "%d before the payload of kind %d %x\n", Version, k, appendPrefix(nil, &f))
	}
	golden.Check(t, "testdata/connection.golden", now.String())
}
