package streams

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/understudy-mq/understudy/interop/internal/harness"
)

var long = flag.Bool("long", false, "50 GB go through a stream of 1 GB")

// files returns the names and the total size of a node's stream files.
func files(t *testing.T, n *harness.Node) (names []string, bytes int64) {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(n.Data, "streams", "*", "*", "*"))
	must(t, err)
	for _, name := range names {
		if info, err := os.Stat(name); err == nil { // otherwise the file was just deleted
			bytes += info.Size()
		}
	}
	return names, bytes
}

func TestFilesStayNearTheLimitAndTheLogKeepsNothing(t *testing.T) {
	t.Parallel()
	limit, times := int64(10e6), 3
	if *long {
		limit, times = 1e9, 50
	}
	n := harness.Start(t, harness.Options{Args: []string{"--history-bytes", "96MiB"}}).Node(1)
	c := connect(t, n.URL(), nil)
	must(t, c.declare(amqp.Table{"x-max-length-bytes": limit}))
	m := amqp.Publishing{Body: make([]byte, 100_000)}
	var highest, rest int64
	for range times * 10 {
		c.fill(0, int(limit)/10/len(m.Body), func(int) amqp.Publishing { return m })
		_, kept := files(t, n)
		all, err := n.DataBytes()
		must(t, err)
		highest, rest = max(highest, kept), max(rest, all-kept)
	}
	t.Logf("%d MB through a limit of %d MB: its files took %d MB at most, all else %d MB",
		int64(times)*limit/1e6, limit/1e6, highest/1e6, rest/1e6)
	if highest > limit+300e6 || rest > 2e9 { // old files are deleted only at the next checkpoint
		t.Error("that is too much")
	}
	harness.Eventually(t, func(context.Context) error {
		if _, kept := files(t, n); kept < limit*8/10 || kept > limit*11/10 {
			return fmt.Errorf("the files have %d bytes, the limit is %d", kept, limit)
		}
		return nil
	})
}

func TestANamedSessionResumesAtItsOffsetWhenItsNodeDies(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3})
	filled(t, c.Node(2).URL(), 5)
	r := connect(t, c.Node(1).URL(), named()).read(from("first"))
	must(t, r.want(0, 3).Ack(true))
	r.want(3, 5)
	awaitProgress(t, c.Node(2), 3)
	c.Node(1).Kill9()
	connect(t, c.Node(3).URL(), named()).read(from("first")).want(3, 5)
}

func TestAReaderAheadOfAPromotedStandbyMissesNothingNew(t *testing.T) {
	t.Parallel()
	p := harness.StartPair(t, harness.PairOptions{})
	source, standby := p.Source.Node(1), p.Standby.Node(1)
	w := filled(t, source.URL(), 100)
	r := connect(t, source.URL(), named()).read(from("first"))
	must(t, r.want(0, 90).Ack(true))
	awaitProgress(t, source, 90)
	must(t, p.WaitCaughtUp(timeout))
	p.CutLinks()
	w.fill(100, 150, number)
	r.want(90, 150)
	source.Kill9()
	_, err := standby.Promote(t.Context(), "promote")
	must(t, err)
	connect(t, standby.URL(), nil).fill(1000, 1100, number)

	connect(t, standby.URL(), nil).read(from(150)).want(1000, 1100)
	r = connect(t, standby.URL(), named()).read(from("first"))
	r.want(90, 100)
	r.want(1000, 1100)
}

func TestReadersGetTheRightByteWhereOneIsFlipped(t *testing.T) {
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 3})
	n := c.Node(2)
	filled(t, n.URL(), 1000)
	must(t, c.Fingerprints(timeout))
	names, size := files(t, n)
	f, err := os.OpenFile(names[0], os.O_WRONLY, 0)
	must(t, err)
	_, err = f.WriteAt([]byte("8"), size-1) // corrupt the last byte of the body "999"
	must(t, errors.Join(err, f.Close()))
	connect(t, n.URL(), nil).read(from("first")).want(0, 1000)
}

func TestAFilterPassesOnlyMatchingMessages(t *testing.T) {
	t.Parallel()
	r := filled(t, harness.Start(t, harness.Options{}).Node(1).URL(), 2000).read(amqp.Table{
		"x-stream-offset": "first",
		"x-stream-filter": "42",
	})
	for i := 42; i < 2000; i += 100 {
		r.want(i, i+1)
	}
}
