package store

import (
	"bytes"
	"context"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/understudy-mq/understudy/core/coretest"
	"github.com/understudy-mq/understudy/core/entry"
	"github.com/understudy-mq/understudy/core/message"
)

// Below feature level 3 an open transaction may be a row of any size.
func TestARowThatIsLongerThanAFrameTravelsBySnapshot(t *testing.T) {
	source := newBroker(t, vfs.NewMem())
	source.apply(0, 0, encode(&entry.NodeUp{Node: 1, Nonce: 1}, &entry.VhostCreate{ID: "v", Name: "/"}))
	source.do(&entry.Attach{Vhost: "/"}, &entry.ChannelOpen{Ref: channelOne}, &entry.TxSelect{Ref: channelOne},
		&entry.QueueDeclare{
			Ref:       channelOne,
			Name:      "q",
			Arguments: message.AppendTable(nil, message.Table{{Key: "x-dead-letter-exchange", Value: ""}}),
		})
	const keyBytes = 120_000
	headers := message.AppendTable(nil, message.Table{{Key: "CC", Value: []any{strings.Repeat("k", keyBytes)}}})
	for range frameBytesMax/keyBytes/50 + 1 {
		source.batch(bytes.Repeat(encode(&entry.Publish{Ref: channelOne, Record: coretest.Record("", "q", headers, "x")}), 50))
	}
	s, err := source.g.Snapshot()
	source.must(err)
	var stream bytes.Buffer
	_, err = s.WriteWhole(&stream)
	source.must(err)
	source.must(s.Close())
	if stream.Len() < 2*frameBytesMax {
		t.Fatalf("the snapshot has only %d bytes for the row and its contents", stream.Len())
	}
	to := newBroker(t, vfs.NewMem())
	index, term, _, err := to.g.Stage(context.Background(), &stream)
	to.must(err)
	to.must(to.g.Install(index, term))
	if to.g.Fingerprint() != source.g.Fingerprint() {
		t.Error("fingerprints differ")
	}
}
