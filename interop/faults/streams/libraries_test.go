//go:build interop

package streams

import (
	"fmt"
	"testing"

	amqp10 "github.com/Azure/go-amqp"

	"github.com/understudy-mq/understudy/interop/internal/harness"
	"github.com/understudy-mq/understudy/interop/internal/programs"
)

// Each client library's test program "stream" reads from an offset up to a message, and prints the
// offset and the body of each.
func TestFiveReadersOfThreeLibrariesReadOneStreamAtOnce(t *testing.T) {
	const old, all = 1000, 1500
	c := harness.Start(t, harness.Options{Nodes: 3})
	w := filled(t, c.Node(1).URL(), old)
	readers := map[*programs.Program]int{}
	start := func(family programs.Client, node int, offset string, first int) {
		p := family.Start(t, []string{"AMQP_URL=" + c.Node(node).URL()}, "stream", offset, fmt.Sprint(all-1))
		p.Says("reading")
		readers[p] = first
	}
	t.Chdir("../../clients/pika")
	pika := programs.Pika(t)
	start(pika, 1, "first", 0)
	start(pika, 2, "-100", old-100)
	t.Chdir("../../clients/java")
	java := programs.Java(t)
	start(java, 3, "next", old)
	start(java, 1, "1h", 0)
	l := attach(t, begin(t, c.Node(2).URL(), nil), uint64(777), amqp10.ReceiverOptions{Credit: 50})
	w.fill(old, all, number)
	l.want(777, all)
	for p, first := range readers {
		for i := first; i < all; i++ {
			p.Says(fmt.Sprint(i, i))
		}
		p.Ends()
	}
}
